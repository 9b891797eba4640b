/**
 * etcd's Put and Watch over gRPC, for latency measurements at a low rate.
 *
 * Source: etcd's rpc.proto; gRPC's doc/PROTOCOL-HTTP2.md.
 */
import { once } from 'node:events'
import http2 from 'node:http2'
import { encodeBytesField } from './etcd.ts'
import type { Endpoint } from './job.ts'

const MESSAGE_HEAD_BYTES = 5

export class EtcdWatchClient {
  readonly #session: http2.ClientHttp2Session

  constructor({ host, port }: Endpoint) {
    this.#session = http2.connect(`http://${host}:${port}`)
  }

  async put(key: string, value: string): Promise<void> {
    const stream = this.#call('KV/Put', twoFields(key, value)).end()
    const [trailers] = await once(stream.resume(), 'trailers')
    if (trailers['grpc-status'] !== '0') throw new Error(`etcd: ${trailers['grpc-message']}`)
  }

  /** The first response confirms the watch. Each later one reports a write, if they are sequential. */
  watch(prefix: string, onPut: () => void): Promise<void> {
    const end = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1)
    const stream = this.#call('Watch/Watch', encodeBytesField(1, twoFields(prefix, end)))
    return new Promise((resolve, reject) => {
      let bytes = Buffer.alloc(0)
      let count = 0
      stream.on('error', reject).on('data', (chunk: Buffer) => {
        bytes = Buffer.concat([bytes, chunk])
        while (bytes.length >= MESSAGE_HEAD_BYTES) {
          const length = MESSAGE_HEAD_BYTES + bytes.readUInt32BE(1)
          if (bytes.length < length) return
          bytes = bytes.subarray(length)
          if (count++ === 0) resolve()
          else onPut()
        }
      })
    })
  }

  async close(): Promise<void> {
    this.#session.destroy()
  }

  #call(method: string, message: Buffer): http2.ClientHttp2Stream {
    const stream = this.#session.request({
      ':method': 'POST',
      ':path': `/etcdserverpb.${method}`,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    const head = Buffer.alloc(MESSAGE_HEAD_BYTES)
    head.writeUInt32BE(message.length, 1)
    stream.write(Buffer.concat([head, message]))
    return stream
  }
}

/** A message with fields 1 and 2: the key, and the value or the end of the range. */
function twoFields(first: string, second: string): Buffer {
  return Buffer.concat([
    encodeBytesField(1, Buffer.from(first)),
    encodeBytesField(2, Buffer.from(second)),
  ])
}

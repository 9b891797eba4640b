/** Clients on real sockets that read long values slowly, while those values keep changing. */
import { once } from 'node:events'
import net from 'node:net'
import tls from 'node:tls'
import { describe, expect, onTestFinished, test } from 'vitest'
import type { ServerTls, Stream } from '../../../../src/io/io.ts'
import { LITTLE_BYTES } from '../../../../src/server/limits/client-memory.ts'
import { Shared } from '../../../../src/server/memcached/shared.ts'
import { makePair } from '../../../support/auth/certificates.ts'
import { suiteDirectory } from '../../../support/directories.ts'
import { freePorts } from '../../../support/ports.ts'
import { io } from '../../../support/processes.ts'
import { seededRandom } from '../../../support/random.ts'
import { ReplicaStore } from '../../../support/server/memcached/client.ts'
import { KIB, MIB } from '../../../support/server/memcached/crowd.ts'

const CLIENT_MEMORY_BYTES = 2 * MIB
/** One size for each way in which a value reaches the socket. */
const SIZES = [3 * KIB, 20 * KIB, 50 * KIB, 64 * KIB, 100 * KIB]
const KEY_COUNT = 4 * SIZES.length
/** About 7 MiB for each reader, which is more than the kernel buffers. */
const GET_COUNT = 150
const PROTOCOLS = ['text', 'text', 'many', 'meta', 'binary'] as const
type Protocol = (typeof PROTOCOLS)[number]

const directory = suiteDirectory()
const turn = () => new Promise((resolve) => setImmediate(resolve))

/** A version is stored in the item's flags, and determines its key and all of its bytes. */
function valueAt(version: number): Buffer {
  const isShorter = version % 7 === 0 // then the record cannot be updated in place
  const length = (SIZES[version % SIZES.length] as number) - (isShorter ? 100 : 0)
  return Buffer.alloc(length, `${version},`)
}

function keyAt(version: number): string {
  return `k${version % KEY_COUNT}`
}

function requestsOf(protocol: Protocol): string {
  const keys = Array.from({ length: GET_COUNT }, (_, at) => keyAt(at))
  if (protocol === 'many') return `get ${keys.join(' ')}\r\n`
  if (protocol === 'text') return keys.map((key) => `get ${key}\r\n`).join('')
  if (protocol === 'meta') return keys.map((key) => `mg ${key} f v\r\n`).join('')
  const packets = keys.map((key) => {
    const header = Buffer.alloc(24)
    header[0] = 0x80
    header[3] = header[11] = key.length
    return header.toString('latin1') + key
  })
  return packets.join('')
}

/** Checks every byte of the replies. @returns the versions that they hold. */
function versionsIn(bytes: Buffer, protocol: Protocol): number[] {
  const versions: number[] = []
  let at = 0
  const skip = (expected: Buffer | string) => {
    const isSame = bytes.subarray(at, at + expected.length).equals(Buffer.from(expected))
    if (!isSame) throw new Error(`${protocol}: wrong bytes in reply ${versions.length}`)
    at += expected.length
  }
  while (versions.length < GET_COUNT) {
    const line = bytes.toString('latin1', at, at + 40)
    const flags = (protocol === 'meta' ? / f(\d+)/ : / (\d+) /).exec(line)?.[1]
    const version = protocol === 'binary' ? bytes.readUInt32BE(at + 24) : Number(flags)
    const value = valueAt(version)
    expect(keyAt(version)).toBe(keyAt(versions.length))
    if (protocol === 'binary') at += 28
    else if (protocol === 'meta') skip(`VA ${value.length} f${version}\r\n`)
    else skip(`VALUE ${keyAt(version)} ${version} ${value.length}\r\n`)
    skip(value)
    if (protocol !== 'binary') skip(protocol === 'text' ? '\r\nEND\r\n' : '\r\n')
    versions.push(version)
  }
  if (protocol === 'many') skip('END\r\n')
  expect(at).toBe(bytes.length)
  return versions
}

async function serve(store: ReplicaStore, secure: ServerTls | undefined) {
  const shared = new Shared(io, CLIENT_MEMORY_BYTES)
  const streams: Stream[] = []
  const address = { host: '127.0.0.1', port: await freePorts(1) }
  const onStream = (stream: Stream) => {
    streams.push(stream)
    store.connect(stream, io, shared)
  }
  const listener = await io.network.listen(address, onStream, true, secure)
  onTestFinished(async () => {
    for (const stream of streams) stream.destroy()
    await listener.close()
  })
  return { address, shared, streams }
}

describe.each(['plain', 'TLS'])('slow readers over %s', (transport) => {
  test.each([true, false])('get intact values within the limit (lease: %s)', async (isLeased) => {
    const pair = transport === 'TLS' ? makePair(directory, `server-${isLeased}`) : undefined
    const store = new ReplicaStore()
    store.isLeased = isLeased
    const secure = pair && { current: pair, acceptsPlain: false }
    const { address, shared, streams } = await serve(store, secure)
    const random = seededRandom(1)
    let version = 0
    /** Replaces every value: in place, in a new record, or after its memory was freed. */
    const replaceAll = () => {
      if (random() < 0.2) store.apply('flush_all 0\r\n')
      for (const end = version + KEY_COUNT; version < end; version++) {
        const value = valueAt(version)
        const line = `set ${keyAt(version)} ${version} 0 ${value.length}\r\n`
        if (random() < 0.3) store.apply(`delete ${keyAt(version)}\r\n`)
        store.apply(Buffer.concat([Buffer.from(line), value, Buffer.from('\r\n')]))
      }
      store.log.length = 0
    }
    let unsentBytesMax = 0
    const step = async () => {
      await turn()
      while (store.barriers.length > 0) store.confirm()
      const unsentBytes = streams.reduce((sum, { bufferedBytes }) => sum + bufferedBytes, 0)
      unsentBytesMax = Math.max(unsentBytesMax, unsentBytes, shared.replies.bytes)
    }

    replaceAll()
    const readers = PROTOCOLS.map((protocol) => {
      const socket = pair ? tls.connect({ ...address, ca: pair.cert }) : net.connect(address)
      onTestFinished(() => void socket.destroy())
      socket.end(requestsOf(protocol), 'latin1')
      return { protocol, socket, chunks: [] as Buffer[], ended: once(socket, 'end') }
    })
    while (!shared.replies.isAnyoneWaiting) await step()
    const firstVersions = version
    while (readers.some(({ socket }) => !socket.readableEnded)) {
      replaceAll()
      for (let count = 0; count < 8; count++) {
        for (const { socket, chunks } of readers) {
          const chunk = socket.read()
          if (chunk) chunks.push(chunk)
        }
        await step()
      }
    }

    for (const { protocol, chunks, ended } of readers) {
      await ended
      const versions = versionsIn(Buffer.concat(chunks), protocol)
      expect(versions.at(-1)).toBeGreaterThanOrEqual(firstVersions) // it was held up
    }
    expect(unsentBytesMax).toBeGreaterThan(CLIENT_MEMORY_BYTES / 4)
    expect(unsentBytesMax).toBeLessThan(CLIENT_MEMORY_BYTES / 2 + readers.length * LITTLE_BYTES)
  })
})

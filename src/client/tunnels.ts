/** Reaches the members of a token cluster at their peer addresses; see protocol/cluster/tunnel.ts. */
import { type Address, addressText, type Io, type SharedKey } from '../io/io.ts'
import { streamView } from '../io/stream-view.ts'
import { TUNNEL, TUNNEL_COMMAND, TUNNEL_OPENED } from '../protocol/cluster/tunnel.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { exchange } from './exchange.ts'

const REPLY_BYTES_MAX = 1_024

/** @param io It logs in. @returns an Io whose streams lead through the member at `via`, and do not. */
export function withTunnels(io: Io, via: Address): Io {
  const connect: Io['network']['connect'] = (remote, handler) => {
    let early: (Uint8Array | string)[] | null = []
    const write = (chunk: Uint8Array | string): boolean =>
      early ? early.push(chunk) > 0 : stream.write(chunk)
    const onReply = (line: string | null): Error | undefined => {
      if (line !== TUNNEL_OPENED) {
        // The released text follows the name of the reply.
        const code = errorReplyOf(line ?? '')?.message ?? 'not relayed'
        return Object.assign(new Error(code), { code })
      }
      for (const chunk of early ?? []) stream.write(chunk)
      early = null
      return undefined
    }
    const request = `${TUNNEL_COMMAND} ${addressText(remote)}\r\n`
    const stream = exchange(
      io,
      via,
      { request, terminator: /\r\n/, replyBytesMax: REPLY_BYTES_MAX, onReply },
      handler,
    )
    return streamView(stream, { write, writeAll: (chunks) => chunks.map(write).every(Boolean) })
  }
  return { ...io, network: { ...io.network, connect } }
}

/** @returns an Io whose streams go to the members directly, with all permissions. */
export function withClusterKey(io: Io, key: SharedKey): Io {
  const connect: Io['network']['connect'] = (remote, handler) => {
    const stream = io.network.connect(remote, handler, key)
    stream.write(TUNNEL.admin)
    return stream
  }
  return { ...io, network: { ...io.network, connect } }
}

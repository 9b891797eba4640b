/** Encodes results in the text, meta and binary protocols. The encoders have no state. */

import * as binary from '../../protocol/memcached/binary-replies.ts'
import { type MetaRequest, metaWriteReply } from '../../protocol/memcached/meta.ts'
import { errorLine, type ReplyError } from '../../protocol/memcached/replies.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { errorOf, replyLine, STORED_REPLY, storedReplies } from '../service/outcome-lines.ts'
import type { SetsSlot } from './slots.ts'

/** The fields of a request, or of its slot, that decide how it is answered. */
export interface Framing {
  readonly packet?: binary.Packet | undefined
  readonly meta?: MetaRequest | undefined
  readonly noreply?: boolean
}

interface ReplyEncoder<R extends Framing = Framing> {
  /** @param line The outcome in the text protocol, without a line end. */
  written(request: R, outcome: WriteOutcome, line: string): string
  failure(request: R, error: ReplyError): string
  /** The `stats` methods take the reply of the text protocol. */
  stats(request: R, text: string): string
  statsPart(request: R, text: string): string
  statsEnd(request: R, text: string): string
  login(request: R, isAccepted: boolean): string
}

const unchanged = (_request: Framing, text: string): string => text

const TEXT: ReplyEncoder = {
  written({ noreply }, _outcome, line) {
    if (noreply) return ''
    return line === 'STORED' ? STORED_REPLY : `${line}\r\n`
  },
  failure: (_request, error) => `${errorLine(error)}\r\n`,
  stats: unchanged,
  statsPart: unchanged,
  statsEnd: unchanged,
  login: (_request, isAccepted) =>
    isAccepted ? STORED_REPLY : 'CLIENT_ERROR authentication failure\r\n',
}

const META: ReplyEncoder<Framing & { readonly meta: MetaRequest }> = {
  ...TEXT,
  written(request, outcome, line) {
    if (outcome.kind !== 'applied') return TEXT.written(request, outcome, line)
    return metaWriteReply(request.meta, line, outcome.item, outcome.index)
  },
}

const BINARY: ReplyEncoder<{ readonly packet: binary.Packet }> = {
  written({ packet }, outcome, line) {
    const error = errorOf(outcome)
    if (error) return binary.failurePacket(packet, error)
    const cas = outcome.kind === 'applied' ? (outcome.item?.casUnique ?? outcome.index) : 0
    return binary.writePacket(packet, line, cas)
  },
  failure: ({ packet }, error) => binary.failurePacket(packet, error),
  stats: ({ packet }, text) => binary.statsPackets(packet, text),
  statsPart: ({ packet }, text) => binary.statPackets(packet, text),
  statsEnd: ({ packet }) => binary.endPacket(packet),
  login({ packet }, isAccepted) {
    if (isAccepted) return binary.successPacket(packet, 'Authenticated')
    return binary.errorPacket(packet, binary.STATUS.notAuthenticated, 'Auth failure.')
  },
}

export function encoderOf({ packet, meta }: Framing): ReplyEncoder {
  if (packet) return BINARY
  return meta ? META : TEXT
}

/** The replies to a batch of plain sets, which share one outcome. */
export function setsReply({ count, packets, metas }: SetsSlot, outcome: WriteOutcome): string {
  if (outcome.kind === 'applied' && metas) {
    const first = outcome.index - count + 1
    return metas.map((meta, at) => metaWriteReply(meta, 'STORED', undefined, first + at)).join('')
  }
  if (outcome.kind === 'applied') {
    return packets ? binary.storedPackets(packets, outcome.index) : storedReplies(count)
  }
  const line = replyLine(outcome)
  if (!packets) return `${line}\r\n`.repeat(count)
  return packets.map((packet) => BINARY.written({ packet }, outcome, line)).join('')
}

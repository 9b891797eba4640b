/**
 * Encodes and decodes peer messages. An invalid message decodes to null.
 *
 * Votes and heartbeats are datagrams, so they never queue behind bulk data; other messages are
 * frames on a stream. A message is JSON that names its cluster, group, sender and receiver.
 *
 * Frequent messages use a text line instead (peer-lines.ts). In a datagram, the same four names
 * precede the line; on a stream, the hello supplies them. A datagram keeps its JSON form until
 * the peer's hello has arrived.
 */
import { NO_BYTES } from '../../protocol/bytes.ts'
import { encodeFrame, type Frame } from '../../protocol/cluster/frames.ts'
import {
  isCount,
  isMessageOf,
  isName,
  isText,
  type MessageOf,
  parseObject,
  type Shapes,
} from '../../protocol/cluster/shape.ts'
import { clusterOfGroup } from '../../protocol/cluster/shard-map.ts'
import { coalesce, type LogEntry, type RecordReader } from '../log/record.ts'
import type { Append } from '../raft/messages.ts'
import { broughtValue, lineOf, messageIn, type StreamEnds } from './peer-lines.ts'
import { DATAGRAMS, FRAMES, NOTICES, type Notice, type PeerMessage } from './peer-messages.ts'
import { decodeOutcome } from './peer-outcomes.ts'

/** Messages that servers of other shards may also send, with their own group ID. */
const OF_ANY_SHARD = new Set([
  'hello',
  'shards',
  'views',
  'beacon',
  'list',
  'listResp',
  'pull',
  'pullResp',
  'linkCheck',
  'linkCheckResp',
  'probe',
])

export function isNotice(message: PeerMessage | Notice): message is Notice {
  return Object.hasOwn(NOTICES, message.type)
}

/**
 * When the sender's directory was last confirmed (fingerprint.ts). Lines omit this: a stream's
 * hello carries it, and heartbeats are answered by the process they were sent to.
 */
export function settledMsOf(message: PeerMessage | Notice): number {
  const { settled } = message as { readonly settled?: unknown }
  return isCount(settled) ? settled : 0
}

export function isDatagram(message: PeerMessage): boolean {
  return Object.hasOwn(DATAGRAMS, message.type)
}

/** JSON begins with this, and no line does. */
const JSON_START = '{'

export class PeerCodec {
  /** When this server's directory was last confirmed; see `settledMsOf`. */
  settledMs = 0
  readonly #clusterId: string
  readonly #group: number
  readonly #records: RecordReader

  constructor(clusterId: string, group: number, records: RecordReader) {
    this.#clusterId = clusterId
    this.#group = group
    this.#records = records
  }

  /** Whether `group` is the ID of another shard of the same cluster. */
  isNeighbour(group: unknown): boolean {
    if (typeof group !== 'string' || group === this.#clusterId) return false
    return clusterOfGroup(group) === clusterOfGroup(this.#clusterId)
  }

  /** @param mayBeLine false until the peer's hello: only JSON reveals a superseded sender. */
  encodeDatagram(message: PeerMessage | Notice, mayBeLine = false): Buffer {
    const isLine = message.type === 'beacon' || (mayBeLine && !isNotice(message))
    const line = isLine ? lineOf(message as PeerMessage) : null
    if (line === null) return Buffer.from(JSON.stringify(this.#envelope(message)))
    return Buffer.from(
      `${this.#clusterId} ${this.#group} ${message.from} ${message.to} ${line}`,
      'latin1',
    )
  }

  encodeFrame(message: PeerMessage): Buffer[] {
    const header = lineOf(message) ?? JSON.stringify(this.#envelope(withoutPayload(message)))
    return encodeFrame(header, payloadOf(message))
  }

  decodeDatagram(text: string): PeerMessage | Notice | null {
    return text.startsWith(JSON_START)
      ? this.#decode(text, DATAGRAMS)
      : this.#decodeDatagramLine(text)
  }

  /** @param route The stream's sender and receiver; null until its hello has named them. */
  decodeFrame({ header, payload }: Frame, route: StreamEnds | null): PeerMessage | null {
    const message = header.startsWith(JSON_START)
      ? this.#decodeFrameObject(header, payload)
      : route && messageIn(header, route, payload)
    if (message === null || isDatagram(message)) return null
    return message.type === 'append' ? this.#withEntries(message, payload) : message
  }

  #decodeDatagramLine(text: string): PeerMessage | null {
    const words = text.split(' ', 4)
    const [cluster = '', group, from = '', to = ''] = words
    if (group !== String(this.#group) || ![cluster, from, to].every(isName)) return null
    const line = text.slice(words.join(' ').length + 1)
    const message = messageIn(line, { from, to, cluster }, NO_BYTES)
    return message && isDatagram(message) && this.#mayComeFrom(cluster, message.type)
      ? message
      : null
  }

  #mayComeFrom(cluster: unknown, type: string): boolean {
    return cluster === this.#clusterId || (OF_ANY_SHARD.has(type) && this.isNeighbour(cluster))
  }

  #decodeFrameObject(header: string, payload: Buffer): PeerMessage | null {
    const message = this.#decode(header, FRAMES)
    switch (message?.type) {
      case 'append':
        return { ...message, entries: [] }
      case 'pullResp':
        return { ...message, lines: Buffer.from(payload) }
      case 'usesResp':
        return { ...message, block: Buffer.from(payload) }
      case 'snap':
        return { ...message, piece: payload }
      case 'forwardResp': {
        const results = message.results.map(({ id, outcome }) => {
          return { id, outcome: decodeOutcome(outcome) }
        })
        return { ...message, results }
      }
      case 'forward': {
        let offset = 0
        const requests = message.requests.map(({ id, bytes }) => {
          offset += bytes
          return { id, command: payload.subarray(offset - bytes, offset) }
        })
        return offset === payload.length ? { ...message, requests } : null
      }
    }
    return message
  }

  #withEntries(message: Append<LogEntry>, payload: Buffer): PeerMessage | null {
    const entries = this.#records.readAll(payload)
    const first = message.prev.index + 1
    const isInOrder = entries?.every((entry, at) => entry.index === first + at)
    return entries && isInOrder ? { ...message, entries } : null
  }

  #envelope(message: object) {
    const settled = this.settledMs === 0 ? {} : { settled: this.settledMs }
    return { cluster: this.#clusterId, group: this.#group, ...settled, ...message }
  }

  #decode<S extends Shapes>(text: string, shapes: S): MessageOf<S> | null {
    const object = parseObject(text)
    if (object?.group !== this.#group || !isText(object.type)) return null
    if (!this.#mayComeFrom(object.cluster, object.type)) return null
    return isMessageOf(object, shapes) ? object : null
  }
}

/** Forwarded commands are copied into one buffer if they are no longer than this on average. */
const JOINED_BYTES_MAX = 4 * 1024

export function payloadOf(message: PeerMessage): Buffer[] {
  switch (message.type) {
    case 'append':
      return coalesce(message.entries)
    case 'forward': {
      const commands = message.requests.map(({ command }) => command)
      const bytes = commands.reduce((sum, { length }) => sum + length, 0)
      return bytes > JOINED_BYTES_MAX * commands.length
        ? commands
        : [Buffer.concat(commands, bytes)]
    }
    case 'snap':
      return [message.piece]
    case 'usesResp':
      return [message.block]
    case 'probe':
      return [Buffer.alloc(message.paddingBytes)]
    case 'reads':
      return [Buffer.from(message.keys.join(''), 'latin1')]
    case 'readsResp':
      return message.items.flatMap((item) => (item && item !== 'moved' ? item.value : []))
    case 'pullResp':
      return [message.lines]
    case 'forwardResp':
      return message.results.flatMap(({ outcome }) => broughtValue(outcome) ?? [])
  }
  return []
}

/** The part of a message that is encoded as JSON. */
function withoutPayload(message: PeerMessage): object {
  if (message.type === 'snap') return { ...message, piece: undefined }
  if (message.type === 'pullResp') return { ...message, lines: undefined }
  if (message.type === 'usesResp') return { ...message, block: undefined }
  return message
}

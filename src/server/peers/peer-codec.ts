/**
 * Encodes and decodes peer messages. An invalid message decodes to null.
 *
 * Votes and heartbeats are datagrams, so they never queue behind bulk data; other messages are
 * frames on a stream. A message is JSON that names its cluster, group, sender and receiver.
 *
 * Frequent messages use a text line instead (peer-lines.ts). In a datagram, the same four names
 * precede the line; on a stream, the hello supplies them. Their JSON form is still decoded, because
 * released versions send it until they receive the peer's hello.
 */
import { KEY_BYTES_MAX } from '../../protocol/bounds.ts'
import { areEvictionSettings } from '../../protocol/cluster/eviction-settings.ts'
import { encodeFrame, type Frame } from '../../protocol/cluster/frames.ts'
import { isRange } from '../../protocol/cluster/hash-ranges.ts'
import {
  type Check,
  countWithin,
  hasShape,
  isBoolean,
  isCount,
  isName,
  isNameOrNull,
  isPort,
  listOf,
  oneOf,
  optional,
  parseObject,
  type Shape,
  shaped,
} from '../../protocol/cluster/shape.ts'
import { clusterOfGroup, SHARDS_MAX } from '../../protocol/cluster/shard-map.ts'
import { ROOMS } from '../limits/capacity-rules.ts'
import { coalesce, type LogEntry, type RecordReader } from '../log/record.ts'
import type { Append } from '../raft/types.ts'
import { VERDICTS } from './duplicates.ts'
import { broughtValue, lineOf, messageIn, type Route } from './peer-lines.ts'
import { ACCESSED_MAX, ADMITS, LISTED_MAX, type Notice, type PeerMessage } from './peer-messages.ts'
import { decodeOutcome } from './peer-outcomes.ts'
import { isShardStateOrNull } from './shard-state-shape.ts'

const FORWARDS_MAX = 100_000
/** More than a configuration has. */
const MEMBERS_MAX = 64

const ENTRY_ID: Shape = { term: isCount, index: isCount }

const INTRODUCTION: Shape = {
  life: isName,
  protocol: isCount,
  cip: isName,
  cport: isPort,
  sip: isName,
  sport: isPort,
}

const ADDRESS: Shape = { id: isName, cip: isName, cport: isPort, sip: isName, sport: isPort }

const NOTICES: Readonly<Record<string, Shape>> = {
  here: INTRODUCTION,
  inquiry: { ...INTRODUCTION, settledMs: isCount },
  inquiryResp: {
    life: isName,
    settledMs: isCount,
    verdict: oneOf(...VERDICTS),
    at: isNameOrNull,
    knownMs: isCount,
    term: isCount,
    last: shaped(ENTRY_ID),
    members: listOf(
      shaped({ id: isName, voter: isBoolean, sip: isName, sport: isPort }),
      MEMBERS_MAX,
    ),
  },
  superseded: { life: isName, settledMs: isCount, at: isNameOrNull },
}

const SUMMARY: Shape = {
  group: isName,
  term: isCount,
  leader: isNameOrNull,
  configIndex: isCount,
  stateIndex: isCount,
  flush: isCount,
}

const GOSSIP: Shape = {
  address: optional(shaped({ sip: isName, sport: isPort })),
  protocol: optional(isCount),
  asks: isBoolean,
  eviction: areEvictionSettings,
  memory: optional(shaped({ keptBytes: isCount, limitBytes: optional(isCount) })),
  views: listOf(
    shaped({
      ...SUMMARY,
      members: listOf(shaped({ ...ADDRESS, voter: isBoolean }), MEMBERS_MAX),
      state: isShardStateOrNull,
      nextFlush: optional(isCount),
      membersVersion: optional(isCount),
      protocol: optional(isCount),
    }),
    SHARDS_MAX,
  ),
}

const DATAGRAMS: Readonly<Record<string, Shape>> = {
  ...NOTICES,
  preVote: { term: isCount, last: shaped(ENTRY_ID) },
  preVoteResp: { term: isCount, granted: isBoolean },
  vote: { term: isCount, last: shaped(ENTRY_ID), handover: isBoolean },
  voteResp: { term: isCount, granted: isBoolean, wallMs: isCount, clockMs: optional(isCount) },
  heartbeat: { term: isCount, commitIndex: isCount, round: isCount },
  heartbeatResp: { term: isCount, round: isCount, busy: optional(oneOf('receiving', 'writing')) },
  accessed: { hashes: listOf(countWithin(0, 2 ** 32 - 1), ACCESSED_MAX) },
  stopping: { life: optional(isName), keepsVote: optional(isBoolean) },
  stoppingResp: { mayStop: isBoolean },
  condition: {
    room: oneOf(...ROOMS),
    freeBytes: isCount,
    keptBytes: isCount,
    slowForMs: isCount,
    owedIndex: isCount,
    mendedCount: isCount,
    wallMs: optional(isCount),
    held: optional(shaped(ENTRY_ID)),
  },
  shards: GOSSIP,
  beacon: { summary: shaped(SUMMARY), asks: isBoolean, wants: isCount },
}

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
])

const isKey: Check = (value) => typeof value === 'string' && value.length <= KEY_BYTES_MAX
const isKeyOrNull: Check = (value) => value === null || isKey(value)
const isText: Check = (value) => typeof value === 'string'

const FRAMES: Readonly<Record<string, Shape>> = {
  hello: {
    protocol: isCount,
    sip: isName,
    sport: isPort,
    life: isName,
    stream: isCount,
    admits: optional(oneOf(...ADMITS)),
  },
  append: { term: isCount, prev: shaped(ENTRY_ID), commitIndex: isCount },
  appendResp: {
    term: isCount,
    matchIndex: isCount,
    reject: optional(shaped({ index: isCount, hint: shaped(ENTRY_ID) })),
  },
  views: GOSSIP,
  timeoutNow: { term: isCount },
  leave: { term: optional(isCount) },
  release: { step: oneOf('prepare', 'ready', 'done'), shard: optional(isCount) },
  confirm: { term: isCount, commitIndex: isCount, round: isCount },
  confirmResp: { term: isCount, round: isCount },
  readIndex: { term: isCount, id: isCount },
  readIndexResp: { term: isCount, id: isCount, index: isCount },
  forward: {
    term: isCount,
    requests: listOf(shaped({ id: isCount, bytes: isCount }), FORWARDS_MAX),
  },
  snap: { term: isCount, id: isName, size: isCount, offset: isCount },
  snapResp: {
    term: isCount,
    id: isName,
    state: (state) => state === 'more' || state === 'done' || state === 'damaged',
    offset: isCount,
  },
  list: { id: isCount, range: isRange, after: isKeyOrNull, looksMax: isCount, isLocal: isBoolean },
  listResp: {
    id: isCount,
    failure: (value) => value === null || isText(value),
    last: isKeyOrNull,
    end: isCount,
    items: listOf(
      shaped({
        ...{ key: isKey, flags: isCount, expiresAtMs: isCount, cas: isText },
        ...{ isFetched: isBoolean, accessedS: isCount, bytes: isCount },
      }),
      LISTED_MAX,
    ),
  },
  pull: { gift: isCount, after: isKeyOrNull },
  pullResp: {
    giver: isName,
    gift: isCount,
    after: isKeyOrNull,
    failure: (value) => value === null || isText(value),
    last: isKeyOrNull,
    flush: isCount,
    nextFlush: isCount,
    nextFlushMs: isCount,
    place: isCount,
    eviction: areEvictionSettings,
  },
  forwardResp: { results: listOf(shaped({ id: isCount }), FORWARDS_MAX) },
}

export function isNotice(message: PeerMessage | Notice): message is Notice {
  return Object.hasOwn(NOTICES, message.type)
}

/**
 * When the sender's directory was last confirmed (fingerprint.ts). Lines omit this: a stream's
 * hello carries it, and heartbeats are answered by the process they were sent to.
 */
export function settledMsOf(message: PeerMessage | Notice): number {
  const { settled } = message as { readonly settled?: unknown }
  return isCount(settled) ? (settled as number) : 0
}

export function isDatagram(message: PeerMessage): boolean {
  return Object.hasOwn(DATAGRAMS, message.type)
}

const NO_PAYLOAD = Buffer.alloc(0)
/** JSON begins with this, and no line does. */
const BRACE = '{'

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
    return text.startsWith(BRACE)
      ? (this.#decode(parseObject(text), DATAGRAMS) as PeerMessage | Notice | null)
      : this.#decodeDatagramLine(text)
  }

  /** @param route The stream's sender and receiver; null until its hello has named them. */
  decodeFrame({ header, payload }: Frame, route: Route | null): PeerMessage | null {
    const message = header.startsWith(BRACE)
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
    const message = messageIn(line, { from, to, cluster }, NO_PAYLOAD)
    return message && isDatagram(message) && this.#mayComeFrom(cluster, message.type)
      ? message
      : null
  }

  #mayComeFrom(cluster: unknown, type: string): boolean {
    return cluster === this.#clusterId || (OF_ANY_SHARD.has(type) && this.isNeighbour(cluster))
  }

  #decodeFrameObject(header: string, payload: Buffer): PeerMessage | null {
    const object = this.#decode(parseObject(header), FRAMES)
    if (object?.type === 'append') return { ...object, entries: [] } as unknown as PeerMessage
    if (object?.type === 'pullResp') return { ...object, lines: Buffer.from(payload) } as never
    if (object?.type === 'snap') return { ...object, piece: payload } as unknown as PeerMessage
    if (object?.type === 'forwardResp') {
      const encoded = object.results as { id: number; outcome: unknown }[]
      const results = encoded.map(({ id, outcome }) => ({ id, outcome: decodeOutcome(outcome) }))
      const isValid = results.every(({ outcome }) => outcome !== null)
      return isValid ? ({ ...object, results } as unknown as PeerMessage) : null
    }
    if (object?.type === 'forward') {
      let offset = 0
      const lengths = object.requests as { id: number; bytes: number }[]
      const requests = lengths.map(({ id, bytes }) => {
        offset += bytes
        return { id, command: payload.subarray(offset - bytes, offset) }
      })
      return offset === payload.length ? ({ ...object, requests } as unknown as PeerMessage) : null
    }
    return object as PeerMessage | null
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

  #decode(
    object: Record<string, unknown> | null,
    shapes: Readonly<Record<string, Shape>>,
  ): Record<string, unknown> | null {
    if (object?.group !== this.#group) return null
    const { type, cluster } = object
    if (typeof type !== 'string' || !Object.hasOwn(shapes, type)) return null
    if (!this.#mayComeFrom(cluster, type)) return null
    const isValid = isName(object.from) && isName(object.to) && hasShape(object, shapes[type] ?? {})
    return isValid ? object : null
  }
}

/** Forwarded commands are copied into one buffer if they are no longer than this on average. */
const JOINED_BYTES_MAX = 4 * 1024

function payloadOf(message: PeerMessage): Buffer[] {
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
  return message
}

/**
 * Encodes and decodes high-frequency peer messages as lines of space-separated fields:
 *
 *     append <term> <prev term> <prev index> <commit index>            the records are the payload
 *     appendResp <term> <match index> [<index> <hint term> <hint index>]      with a rejection
 *     heartbeat <term> <commit index> <round> [<log time>]        or confirm, without the time
 *     heartbeatResp <term> <round>                                              or confirmResp
 *     receipt <term> <holder> <index>
 *     readIndex <term> <id>
 *     readIndexResp <term> <id> <index> [<last index> <hash>…]                  with pending fills
 *     forward <term> [<id> <bytes>]…                                  the commands are the payload
 *     runsAt <term> <session> <heard> <how> <epoch> [<id> <bytes>]…         likewise, in a session
 *         `how` is a bit mask: 1 (retransmission), 2 (outcomes must include values),
 *         4 (fills may be acknowledged early)
 *     forwardResp, and a line for each: <id> <index> <reply>, or <id> <JSON of another outcome>
 *     runsResp <session>, and the same lines
 *     reads <id> [<key's bytes>]…                                         the keys are the payload
 *     readsResp <id> [<item>, or - (miss), or + (moved)]…               the values are the payload
 *         an item is <flags> <ms left> <cas unique> <marks> <fetched> <accessed> <bytes>
 *     notRead <id> <why>
 *     beacon <term> <leader> <config index> <state index> <flush> <asks> <wants>
 *         the leader is an ID, + (the sender) or - (none)
 *
 * JSON would take a tenth of a server's CPU time when clients use all servers. A line does not name
 * its sender and receiver. An invalid line decodes to null.
 */

import { BRACE, DASH, NINE, PLUS, SPACE, ZERO } from '../../protocol/bytes.ts'
import { parseCas } from '../../protocol/cas-unique.ts'
import { isName, parseObject } from '../../protocol/cluster/shape.ts'
import { PENDING_KEYS_MAX } from '../raft/messages.ts'
import type { ServerId } from '../raft/types.ts'
import type {
  Forward,
  ForwardResp,
  PeerMessage,
  ReadsRequest,
  ReadsResp,
  SentItem,
} from './peer-messages.ts'
import {
  decodeOutcome,
  encodeOutcome,
  isEncodedOutcome,
  type WriteOutcome,
} from './peer-outcomes.ts'

export interface StreamEnds {
  readonly from: ServerId
  readonly to: ServerId
  /** The sender's group ID; known only for a datagram. */
  readonly cluster?: string
}

const FORWARD_RESP = 'forwardResp'
const RUNS_RESP = 'runsResp '
const NOT_READ = 'notRead '
const AGAIN = 1
const NEEDS_VALUES = 2
const ACCEPTS_FILLS = 4

/** @returns null for a message that has no line. */
export function lineOf(message: PeerMessage): string | null {
  switch (message.type) {
    case 'append': {
      const { term, prev, commitIndex } = message
      return `append ${term} ${prev.term} ${prev.index} ${commitIndex}`
    }
    case 'appendResp': {
      const { term, matchIndex, reject } = message
      const line = `appendResp ${term} ${matchIndex}`
      return reject ? `${line} ${reject.index} ${reject.hint.term} ${reject.hint.index}` : line
    }
    case 'heartbeat':
    case 'confirm': {
      if (message.type === 'heartbeat' && message.isSendingSnapshot) return null // sent as JSON
      const line = `${message.type} ${message.term} ${message.commitIndex} ${message.round}`
      const hasTime = message.type === 'heartbeat' && message.timeMs !== undefined
      return hasTime ? `${line} ${message.timeMs}` : line
    }
    case 'heartbeatResp':
    case 'confirmResp':
      // The line has no place for this field, so the message is sent as JSON.
      if (message.busy !== undefined) return null
      return `${message.type} ${message.term} ${message.round}`
    case 'beacon': {
      const { term, leader, configIndex, stateIndex, flush } = message.summary
      const name = leader === message.from ? '+' : (leader ?? '-')
      return `beacon ${term} ${name} ${configIndex} ${stateIndex} ${flush} ${Number(message.asks)} ${message.wants}`
    }
    case 'receipt':
      return `receipt ${message.term} ${message.holder} ${message.index}`
    case 'readIndex':
      return `readIndex ${message.term} ${message.id}`
    case 'readIndexResp': {
      const { term, id, index, pending } = message
      const line = `readIndexResp ${term} ${id} ${index}`
      return pending ? `${line} ${pending.last.index} ${pending.hashes.join(' ')}` : line
    }
    case 'forward': {
      const { term, session } = message
      let line = `forward ${term}`
      if (session) {
        const { id, heard, isAgain, needsValues, acceptsFills, epoch } = session
        const how =
          (isAgain ? AGAIN : 0) +
          (needsValues ? NEEDS_VALUES : 0) +
          (acceptsFills ? ACCEPTS_FILLS : 0)
        line = `runsAt ${term} ${id} ${heard} ${how} ${epoch}`
      }
      for (const { id, command } of message.requests) line += ` ${id} ${command.length}`
      return line
    }
    case 'forwardResp': {
      let lines = message.session ? RUNS_RESP + message.session : FORWARD_RESP
      for (const { id, outcome } of message.results) {
        const isPlain =
          outcome.kind === 'applied' && outcome.item === undefined && !outcome.isProvisional
        const rest = isPlain
          ? `${outcome.index} ${outcome.reply}`
          : JSON.stringify(encodeOutcome(outcome))
        lines += `\n${id} ${rest}`
      }
      return lines
    }
    case 'reads': {
      let line = `reads ${message.id}`
      for (const key of message.keys) line += ` ${key.length}`
      return line
    }
    case 'readsResp': {
      const { id, failure, items } = message
      if (failure !== null) return `${NOT_READ}${id} ${failure}`
      let line = `readsResp ${id}`
      for (const item of items) line += item === 'moved' ? ' +' : item ? ` ${fieldsOf(item)}` : ' -'
      return line
    }
  }
  return null
}

function fieldsOf(item: SentItem): string {
  const { flags, leftMs, casUnique, marks, isFetched, accessedS, value } = item
  return `${flags} ${leftMs} ${casUnique} ${marks} ${isFetched ? 1 : 0} ${accessedS} ${value.length}`
}

/** The item value attached to an outcome, if any. */
export function broughtValue(outcome: WriteOutcome): Buffer | undefined {
  return outcome.kind === 'applied' ? outcome.item?.value : undefined
}

/**
 * @param payload The frame's payload; ignored for an append.
 * @returns null if the line is invalid. An append is returned without its entries.
 */
export function messageIn(line: string, route: StreamEnds, payload: Buffer): PeerMessage | null {
  const { from, to } = route
  if (line === FORWARD_RESP || line.startsWith(`${FORWARD_RESP}\n`)) {
    const results = readResults(line.slice(FORWARD_RESP.length + 1), payload)
    return results && { type: 'forwardResp', from, to, results }
  }
  if (line.startsWith(RUNS_RESP)) {
    const [first = '', ...lines] = line.split('\n')
    const session = Number(first.slice(RUNS_RESP.length))
    const results = Number.isSafeInteger(session) ? readResults(lines.join('\n'), payload) : null
    return results && { type: 'forwardResp', from, to, session, results }
  }
  if (line.startsWith(NOT_READ)) {
    const words = new Words(line.slice(NOT_READ.length))
    const id = words.count()
    const failure = words.rest()
    return words.isComplete ? { type: 'readsResp', from, to, id, failure, items: [] } : null
  }
  const words = new Words(line)
  const message = read(words, route, payload)
  return words.isComplete ? message : null
}

function read(words: Words, route: StreamEnds, payload: Buffer): PeerMessage | null {
  const { from, to, cluster: group } = route
  const type = words.word()
  const term = words.count()
  switch (type) {
    case 'append': {
      const prev = { term: words.count(), index: words.count() }
      return { type, from, to, term, prev, commitIndex: words.count(), entries: [] }
    }
    case 'appendResp': {
      const matchIndex = words.count()
      if (words.isAtEnd) return { type, from, to, term, matchIndex }
      const index = words.count()
      const hint = { term: words.count(), index: words.count() }
      return { type, from, to, term, matchIndex, reject: { index, hint } }
    }
    case 'heartbeat': {
      const heartbeat = { type, from, to, term, commitIndex: words.count(), round: words.count() }
      return words.isAtEnd ? heartbeat : { ...heartbeat, timeMs: words.count() }
    }
    case 'confirm':
      return { type, from, to, term, commitIndex: words.count(), round: words.count() }
    case 'heartbeatResp':
    case 'confirmResp':
      return { type, from, to, term, round: words.count() }
    case 'beacon': {
      const name = words.word()
      const [configIndex, stateIndex, flush] = [words.count(), words.count(), words.count()]
      if (group === undefined || !isName(name)) return null
      const leader = name === '-' ? null : name === '+' ? from : name
      const summary = { group, term, leader, configIndex, stateIndex, flush }
      return { type, from, to, summary, asks: words.count() === 1, wants: words.count() }
    }
    case 'receipt':
      return { type, from, to, term, holder: words.count(), index: words.count() }
    case 'readIndex':
      return { type, from, to, term, id: words.count() }
    case 'readIndexResp': {
      const [id, index] = [words.count(), words.count()]
      if (words.isAtEnd) return { type, from, to, term, id, index }
      const last = { term, index: words.count() }
      const hashes = [words.count()]
      while (!words.isAtEnd && hashes.length < PENDING_KEYS_MAX) hashes.push(words.count())
      return { type, from, to, term, id, index, pending: { last, hashes } }
    }
    case 'forward':
      return readForward(words, { type, from, to, term }, payload)
    case 'runsAt': {
      const [id, heard, how, epoch] = [words.count(), words.count(), words.count(), words.count()]
      const isAgain = (how & AGAIN) !== 0
      const acceptsFills = (how & ACCEPTS_FILLS) !== 0 || undefined
      const session = {
        id,
        heard,
        isAgain,
        needsValues: (how & NEEDS_VALUES) !== 0,
        acceptsFills,
        epoch,
      }
      return readForward(words, { type: 'forward', from, to, term, session }, payload)
    }
    case 'reads':
      return readReads(words, { type, from, to, id: term }, payload)
    case 'readsResp': {
      const items = readItems(words, payload)
      return items && { type, from, to, id: term, failure: null, items }
    }
  }
  return null
}

function readReads(
  words: Words,
  head: Omit<ReadsRequest, 'keys'>,
  payload: Buffer,
): ReadsRequest | null {
  const keys: string[] = []
  let end = 0
  while (!words.isAtEnd) {
    const start = end
    end += words.count()
    keys.push(payload.toString('latin1', start, end))
  }
  return end === payload.length ? { ...head, keys } : null
}

/** Values are copied, because they outlive the message buffer. */
function readItems(words: Words, payload: Buffer): ReadsResp['items'] | null {
  const items: ReadsResp['items'][number][] = []
  let end = 0
  while (!words.isAtEnd) {
    if (words.isAt(DASH) || words.isAt(PLUS)) {
      items.push(words.word() === '-' ? null : 'moved')
      continue
    }
    const [flags, leftMs, casUnique] = [words.count(), words.count(), parseCas(words.word())]
    const [marks, fetched, accessedS] = [words.count(), words.count(), words.count()]
    const start = end
    end += words.count()
    if (casUnique === null || end > payload.length) return null
    const value = Buffer.from(payload.subarray(start, end))
    items.push({ flags, leftMs, casUnique, marks, isFetched: fetched === 1, accessedS, value })
  }
  return end === payload.length ? items : null
}

function readForward(
  words: Words,
  head: Omit<Forward, 'requests'>,
  payload: Buffer,
): Forward | null {
  const requests: { id: number; command: Buffer }[] = []
  let end = 0
  while (!words.isAtEnd) {
    const id = words.count()
    const start = end
    end += words.count()
    requests.push({ id, command: payload.subarray(start, end) })
  }
  return end === payload.length ? { ...head, requests } : null
}

/** @param payload Item values, if the sender is in another shard; they are copied. */
function readResults(lines: string, payload: Buffer): ForwardResp['results'] | null {
  const results: ForwardResp['results'][number][] = []
  if (lines === '') return results
  let end = 0
  const takeValue = (bytes: number) => {
    end += bytes
    return Buffer.from(payload.subarray(end - bytes, end))
  }
  for (const line of lines.split('\n')) {
    const words = new Words(line)
    const id = words.count()
    const outcome: WriteOutcome | null = words.isAt(BRACE)
      ? outcomeIn(words.rest(), takeValue)
      : { kind: 'applied', index: words.count(), reply: words.rest() }
    if (!outcome || !words.isComplete) return null
    results.push({ id, outcome })
  }
  return end === payload.length ? results : null
}

function outcomeIn(
  json: string,
  takeValue: (bytes: number) => Buffer | undefined,
): WriteOutcome | null {
  const encoded = parseObject(json)
  return isEncodedOutcome(encoded) ? decodeOutcome(encoded, takeValue) : null
}

/** Reads space-separated fields. After an invalid field, it reports the end of the input. */
class Words {
  readonly #text: string
  #at = 0
  #isBad = false

  constructor(text: string) {
    this.#text = text
  }

  /** Whether all fields were valid and the input is fully consumed. */
  get isComplete(): boolean {
    return !this.#isBad && this.#at > this.#text.length
  }

  get isAtEnd(): boolean {
    return this.#isBad || this.#at > this.#text.length
  }

  isAt(code: number): boolean {
    return this.#text.charCodeAt(this.#at) === code
  }

  word(): string {
    const blank = this.#text.indexOf(' ', this.#at)
    return this.#upTo(blank === -1 ? this.#text.length : blank)
  }

  rest(): string {
    return this.#upTo(this.#text.length)
  }

  /** Reads a non-negative decimal integer; 0 if there is none. */
  count(): number {
    const text = this.#text
    const start = this.#at
    let value = 0
    let code = text.charCodeAt(start)
    for (; code >= ZERO && code <= NINE; code = text.charCodeAt(this.#at)) {
      value = 10 * value + (code - ZERO)
      this.#at++
    }
    const isEnded = code === SPACE || this.#at === text.length
    if (this.#at === start || !isEnded || !Number.isSafeInteger(value)) this.#isBad = true
    this.#at++
    return value
  }

  #upTo(end: number): string {
    if (this.#at > end) this.#isBad = true
    const text = this.#text.slice(this.#at, end)
    this.#at = end + 1
    return text
  }
}

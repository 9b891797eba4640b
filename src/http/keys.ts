/** The routes under `/v1/keys/`: what clients do with a key. */
import { whyNotOwn } from '../guards/rights.ts'
import { httpDate } from '../io/http.ts'
import {
  canonicalLine,
  canonicalStore,
  fitsCommand,
  keyWord,
  NO_OPTIONS,
  needsBase64,
  type StoreVerb,
} from '../protocol/commands.ts'
import { canonicalFlags, canonicalUint64, RELATIVE_EXPTIME_MAX } from '../protocol/numbers.ts'
import { type ClientStore, whenReadable } from '../server/clients/client-store.ts'
import { replyLine } from '../server/clients/outcome-lines.ts'
import type { WriteOutcome } from '../server/peers/peer-messages.ts'
import { waiterOf } from '../server/requests/writes.ts'
import type { Call, Headers } from './call.ts'
import type { Route } from './routes.ts'

const FLAGS_HEADER = 'Raftcached-Flags'
const TTL_S_MAX = 10_000_000_000
const BYTES: Headers = ['Content-Type', 'application/octet-stream']
const TEXT: Headers = ['Content-Type', 'text/plain; charset=utf-8']
const LINE_END = Buffer.from('\r\n')
const KEY_PATH = '/v1/keys/{key}'
export const KEY_LIST_PATH = '/v1/keys'
const METHODS = ['GET', 'PUT', 'POST', 'DELETE'] as const
const CHANGES = ['incr', 'decr', 'append', 'prepend']
const WHICH_CHANGE = 'say one of ?incr=1, ?decr=1, ?append and ?prepend'
const NO_KEY = 'there is no such key'

export interface KeysOptions {
  readonly store: ClientStore
  /** By this machine's clock. */
  readonly wallMs: () => number
  /** By the clocks by which the cluster takes expiry times. */
  readonly unixMs: () => number
}

export function keyRoutes(options: KeysOptions): Route[] {
  const keys = new Keys(options)
  const path = KEY_PATH
  const withKey = (handle: (call: Call) => void) => (call: Call) => {
    const why = call.user && whyNotOwn(call.user, call.parameter)
    if (why) return call.deny(why)
    if (fitsCommand(call.parameter)) return handle(call)
    const most = needsBase64(call.parameter) ? '186, as this one has a blank or a line end' : '250'
    call.fail('invalid', `a key has up to ${most} bytes`)
  }
  return [
    { method: 'GET', path, query: ['read'], handle: withKey((call) => keys.get(call)) },
    { method: 'PUT', path, query: ['ttl'], handle: withKey((call) => keys.put(call)) },
    { method: 'POST', path, query: CHANGES, handle: withKey((call) => keys.change(call)) },
    { method: 'DELETE', path, query: [], handle: withKey((call) => keys.delete(call)) },
  ]
}

/**
 * The same paths where there are no keys: they lead on to a server.
 * @param origin Returns the `host:port` of one that answers HTTP; null if there is none.
 */
export function redirects(origin: (asked: string) => string | null): Route[] {
  const handle = (call: Call) => {
    const to = origin(call.host)
    if (to === null) return call.fail('notRead', 'no server is known that answers HTTP')
    call.reply(307, ['Location', `${call.scheme}://${to}${call.request.url}`])
  }
  const routes = METHODS.map((method) => ({ method, path: KEY_PATH, handle }))
  return [...routes, { method: 'GET', path: KEY_LIST_PATH, handle }]
}

/** What a request says of the version that it is about. */
type Condition = { readonly kind: 'none' | 'exists' | 'absent' } | { readonly unique: string }

class Keys {
  readonly #store: ClientStore
  readonly #wallMs: () => number
  readonly #unixMs: () => number

  constructor({ store, wallMs, unixMs }: KeysOptions) {
    this.#store = store
    this.#wallMs = wallMs
    this.#unixMs = unixMs
  }

  get(call: Call): void {
    const store = this.#store
    const from = call.query.get('read')
    const isLocal = from === 'local'
    if (from !== null && !isLocal) return call.fail('invalid', 'read= takes only local')
    store.stats.requestCount++
    const isHere = !store.isAway(call.parameter)
    if (isLocal && isHere) {
      const why = store.whyNothingHere
      return why === null ? this.#answer(call) : call.fail('notRead', why)
    }
    if (isHere && store.canReadNow()) return this.#answer(call)
    const done = (why: string | null) => {
      if (why === null) this.#answer(call)
      else call.fail('notRead', why)
    }
    whenReadable(store, call.parameter, call.client, done)
  }

  #answer(call: Call): void {
    const store = this.#store
    const item = store.get(call.parameter, Math.floor(this.#wallMs() / 1000))
    store.stats.read(call.parameter, item !== undefined)
    if (!item) return call.fail('notFound', NO_KEY)
    const tag = `"${item.casUnique}"`
    const known = call.header('if-none-match')
    if (known !== undefined && isAmong(tag, known)) return call.reply(304, ['ETag', tag])
    const headers = [...BYTES, 'ETag', tag, FLAGS_HEADER, String(item.flags)]
    if (item.expiresAtMs > 0) {
      const leftS = store.preview(item, NO_OPTIONS).reply?.ttlS ?? 0
      headers.push('Expires', httpDate(this.#unixMs() + 1000 * leftS))
    }
    call.reply(200, headers, item.value)
  }

  put(call: Call): void {
    const condition = conditionOf(call)
    if (condition === null) return
    const exptime = this.#exptimeOf(call)
    if (exptime === null) return
    const flags = canonicalFlags(call.header(FLAGS_HEADER.toLowerCase()) ?? '0')
    if (flags === null) return call.fail('invalid', `${FLAGS_HEADER} is a number of 32 bits`)
    const unique = 'unique' in condition ? condition.unique : '0'
    call.body(this.#store.itemSizeMax, (body) => {
      const [word, ...mark] = keyWord(call.parameter)
      const options = mark.map((option) => ` ${option}`).join('')
      const verb = verbFor(condition)
      const line = canonicalStore(verb, word, flags, exptime, body.length, unique, options)
      this.#write(call, Buffer.concat([Buffer.from(line, 'latin1'), body, LINE_END]), condition)
    })
  }

  delete(call: Call): void {
    const condition = conditionOf(call)
    if (condition) this.#line(call, condition, 'delete')
  }

  /** `?incr=`, `?decr=`, `?append` or `?prepend`. */
  change(call: Call): void {
    const condition = conditionOf(call)
    if (!condition) return
    if (call.query.size !== 1) return call.fail('invalid', WHICH_CHANGE)
    for (const verb of ['incr', 'decr'] as const) {
      const delta = call.query.get(verb)
      if (delta === null) continue
      const number = canonicalUint64(delta)
      if (number !== null) return this.#line(call, condition, verb, number)
      return call.fail('invalid', `${verb}= takes a whole number from 0 on, below 2^64`)
    }
    const verb = (['append', 'prepend'] as const).find((name) => call.query.has(name))
    if (!verb) return call.fail('invalid', WHICH_CHANGE)
    call.body(this.#store.itemSizeMax, (body) => {
      const [word, ...mark] = keyWord(call.parameter)
      const options = [...comparing(condition), ...mark].map((option) => ` ${option}`).join('')
      const line = canonicalStore(verb, word, '0', '0', body.length, '0', options)
      this.#write(call, Buffer.concat([Buffer.from(line, 'latin1'), body, LINE_END]), condition)
    })
  }

  #line(call: Call, condition: Condition, verb: string, ...operands: string[]): void {
    const [word, ...mark] = keyWord(call.parameter)
    const command = canonicalLine(verb, word, ...operands, ...comparing(condition), ...mark)
    this.#write(call, command, condition)
  }

  /** @returns null if what was asked for is no time; then that is answered. */
  #exptimeOf(call: Call): string | null {
    const ttl = call.query.get('ttl')
    if (ttl === null) return '0'
    const seconds = Number(ttl)
    if (!/^\d+$/.test(ttl) || seconds < 1 || seconds > TTL_S_MAX) {
      call.fail('invalid', 'ttl= takes seconds from 1 on; without it the key stays')
      return null
    }
    if (seconds <= RELATIVE_EXPTIME_MAX) return String(seconds)
    return String(Math.ceil(this.#unixMs() / 1000) + seconds)
  }

  #write(call: Call, command: Buffer, condition: Condition): void {
    const { stats } = this.#store
    const kind = stats.kindOf(command)
    stats.requestCount++
    const done = (outcome: WriteOutcome) => {
      const line = replyLine(outcome)
      if (outcome.kind !== 'applied') return failWith(call, line)
      stats.wrote(kind, line)
      const unique = outcome.item?.casUnique ?? outcome.index
      const answer = () => answerApplied(call, line, `"${unique}"`, condition)
      const isJoin = call.request.method === 'POST'
      if (line === 'NOT_STORED' && isJoin) this.#answerNotJoined(call, answer)
      else answer()
    }
    this.#store.write(command, waiterOf(call.client, done))
  }

  /**
   * An append is not stored if there is no such key, or the value would get too long.
   * @param answer Says that there is no such key.
   */
  #answerNotJoined(call: Call, answer: () => void): void {
    const store = this.#store
    const done = () => {
      if (!store.get(call.parameter)) return answer()
      call.fail('tooLarge', 'the value would get longer than the cluster takes')
    }
    if (!store.isAway(call.parameter)) return done()
    whenReadable(store, call.parameter, call.client, done)
  }
}

function answerApplied(call: Call, line: string, tag: string, condition: Condition): void {
  const isBare = 'kind' in condition && condition.kind === 'none'
  switch (line) {
    case 'STORED':
      return call.reply(204, ['ETag', tag])
    case 'DELETED':
      return call.reply(204)
    case 'EXISTS':
      return call.fail('condition', 'the key has another version')
    case 'NOT_FOUND':
      return isBare ? call.fail('notFound', NO_KEY) : call.fail('condition', NO_KEY)
    case 'NOT_STORED':
      if (isBare) return call.fail('notFound', NO_KEY)
      return 'kind' in condition && condition.kind === 'absent'
        ? call.fail('condition', 'the key exists')
        : call.fail('condition', NO_KEY)
  }
  if (/^\d+$/.test(line)) return call.reply(200, [...TEXT, 'ETag', tag], line)
  failWith(call, line)
}

/** @param line An error of the text protocol. */
function failWith(call: Call, line: string): void {
  const why = line.replace(/^(CLIENT|SERVER)_ERROR /, '')
  if (line.startsWith('CLIENT_ERROR')) {
    return call.fail(why.startsWith('cannot') ? 'notNumber' : 'invalid', why)
  }
  if (why.startsWith('outcome unknown')) return call.fail('unknown', why)
  if (why.startsWith('object too large')) return call.fail('tooLarge', why)
  call.fail(why.startsWith('out of ') ? 'noRoom' : 'notStored', why)
}

function verbFor(condition: Condition): StoreVerb {
  if ('unique' in condition) return 'cas'
  return ({ none: 'set', exists: 'replace', absent: 'add' } as const)[condition.kind]
}

/** The option of a command that does nothing if the item has another version. */
function comparing(condition: Condition): string[] {
  return 'unique' in condition ? [`compare=${condition.unique}`] : []
}

/** @returns null if it can't be understood; then that is answered. */
function conditionOf(call: Call): Condition | null {
  const match = call.header('if-match')
  const noneMatch = call.header('if-none-match')
  if (noneMatch !== undefined) {
    if (noneMatch.trim() === '*' && match === undefined && call.request.method === 'PUT') {
      return { kind: 'absent' }
    }
    call.fail('invalid', 'If-None-Match takes only *, in a PUT, and no If-Match beside it')
    return null
  }
  if (match === undefined) return { kind: 'none' }
  if (match.trim() === '*') return { kind: 'exists' }
  const unique = canonicalUint64(/^"(\d+)"$/.exec(match.trim())?.[1] ?? '')
  if (unique !== null) return { unique }
  call.fail('condition', 'If-Match takes one ETag that a reply had, or *')
  return null
}

/** Whether a list of tags, as `If-None-Match` has it, names this one. */
function isAmong(tag: string, list: string): boolean {
  return list.split(',').some((each) => ['*', tag, `W/${tag}`].includes(each.trim()))
}

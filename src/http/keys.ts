/** The routes under `/v1/keys/`, which read and write single keys. */

import { whyNotOwn } from '../auth/permissions.ts'
import type { WatchEvent } from '../client/api.ts'
import { httpDate, REQUEST_STALLED_MS } from '../io/http.ts'
import { isLoopback, isOnThisMachine, splitAddress } from '../io/io.ts'
import { Loan } from '../protocol/buffer-pool.ts'
import { LINE_END } from '../protocol/bytes.ts'
import { fitsCommand, keyCommand, NO_OPTIONS, needsBase64 } from '../protocol/commands/commands.ts'
import { refusedSet } from '../protocol/commands/refused-sets.ts'
import type { StoreVerb, Verb } from '../protocol/commands/table.ts'
import type { ReplyError } from '../protocol/memcached/replies.ts'
import { canonicalFlags, canonicalUint64, RELATIVE_EXPTIME_MAX } from '../protocol/numbers.ts'
import { isLarge } from '../server/keystore/item.ts'
import type { WriteOutcome } from '../server/peers/peer-outcomes.ts'
import type { Items } from '../server/read/read-view.ts'
import { waiterOf } from '../server/requests/writes.ts'
import {
  type ClientStore,
  itemsNow,
  whenReadable,
  writeInTurn,
} from '../server/service/client-store.ts'
import { errorOf } from '../server/service/outcome-lines.ts'
import type { Headers, HttpCall } from './call.ts'
import {
  commandCondition,
  failedPrecondition,
  type Precondition,
  type Preconditions,
  parseTags,
} from './conditions.ts'
import type { KindOf } from './key-kinds.ts'
import { hasDotSegment, KEYS_PATH, keyReference, splitTarget, WATCH_PATH } from './key-paths.ts'
import type { HttpRoute } from './routes.ts'
import type { Watchers } from './watchers.ts'

const FLAGS_HEADER = 'Raftcached-Flags'
const KIND_HEADER = 'Raftcached-Kind'
const TTL_HEADER = 'Raftcached-TTL'
const TTL_S_MAX = 10_000_000_000
const WAIT_S_MAX = 300
const BYTES: Headers = ['Content-Type', 'application/octet-stream']
const TEXT: Headers = ['Content-Type', 'text/plain; charset=utf-8']
const KEY_PATH = `${KEYS_PATH}{key}`
export const KEY_LIST_PATH = '/v1/keys'
const METHODS = ['GET', 'PUT', 'POST', 'DELETE'] as const
const CHANGES = ['incr', 'decr', 'append', 'prepend', 'touch']
const WHICH_CHANGE = 'specify one of ?incr=1, ?decr=1, ?append, ?prepend and ?touch=60'
const NO_KEY = 'there is no such key'
const OTHER_VERSION = 'the key has another version'
const TOO_LONG = 'the value would exceed the item size limit'
const KEY_EXISTS = 'the key exists'
/** Attempts of a conditional write while other clients keep changing its key. */
const ATTEMPTS_MAX = 10

export interface KeyRoutesOptions {
  readonly store: ClientStore
  readonly watchers: Watchers
  readonly kindOf: KindOf
  /** This machine's clock. */
  readonly wallMs: () => number
  /** The cluster's clock, against which expiry times are interpreted. */
  readonly unixMs: () => number
}

export function keyRoutes(options: KeyRoutesOptions): HttpRoute[] {
  const keys = new Keys(options)
  const path = KEY_PATH
  const withKey = (handle: (call: HttpCall) => void) => (call: HttpCall) => {
    const why = call.user && whyNotOwn(call.user, call.parameter)
    if (why) return call.deny(why)
    if (fitsCommand(call.parameter)) return handle(call)
    const most = needsBase64(call.parameter)
      ? '186 bytes if it contains a space or line break'
      : '250 bytes'
    call.fail('invalid', `a key is limited to ${most}`)
  }
  return [
    { method: 'GET', path, query: ['read', 'wait'], handle: withKey((call) => keys.get(call)) },
    { method: 'PUT', path, query: ['ttl'], handle: withKey((call) => keys.put(call)) },
    { method: 'POST', path, query: CHANGES, handle: withKey((call) => keys.change(call)) },
    { method: 'DELETE', path, query: [], handle: withKey((call) => keys.delete(call)) },
  ]
}

/**
 * The key routes of a load balancer, which redirect to a server.
 * @param origin Returns the HTTP `host:port` of a server; null if none is known.
 */
export function redirects(origin: (asked: string) => string | null): HttpRoute[] {
  const handle = (call: HttpCall) => {
    const to = origin(call.host)
    if (to === null) return call.fail('notRead', 'no known server has an HTTP port')
    if (isLoopback(splitAddress(to)?.host ?? '') && !isOnThisMachine(call.request.socket)) {
      return call.fail(
        'notRead',
        'the servers accept only local clients: start them with --cip (-l for raftcached serve)',
      )
    }
    call.reply(307, ['Location', `${call.scheme}://${to}${redirectTarget(call)}`])
  }
  const routes = METHODS.map((method) => ({ method, path: KEY_PATH, handle }))
  return [
    ...routes,
    ...[KEY_LIST_PATH, WATCH_PATH].map((path) => ({ method: 'GET' as const, path, handle })),
  ]
}

/** Clients resolve dot segments in `Location`, even those that sent the path as it is. */
function redirectTarget({ request: { url = '/' }, parameter: key }: HttpCall): string {
  if (!hasDotSegment(key)) return url
  const path = KEYS_PATH + keyReference(key)
  const { query } = splitTarget(url)
  return query === '' ? path : `${path}${path.includes('?') ? '&' : '?'}${query}`
}

/** Builds the parts of a write's command, which takes effect only if the condition holds. */
type CommandFor = (condition: Precondition) => readonly Buffer[]

class Keys {
  readonly #store: ClientStore
  readonly #watchers: Watchers
  readonly #kindOf: KindOf
  readonly #wallMs: () => number
  readonly #unixMs: () => number

  constructor({ store, watchers, kindOf, wallMs, unixMs }: KeyRoutesOptions) {
    this.#store = store
    this.#watchers = watchers
    this.#kindOf = kindOf
    this.#wallMs = wallMs
    this.#unixMs = unixMs
  }

  get(call: HttpCall): void {
    const store = this.#store
    const from = call.query.get('read')
    const isLocal = from === 'local'
    if (from !== null && !isLocal) return call.fail('invalid', 'read= takes only local')
    store.stats.requestCount++
    if (call.query.has('wait')) return this.#poll(call)
    const why = isLocal ? store.whyNoLocalReads : null
    if (why !== null) return call.fail('notRead', why)
    const key = call.parameter
    const needsNoBarrier = isLocal && !store.delaysLocalRead([key], false)
    const items = needsNoBarrier ? store.staleView.itemsFor(key) : itemsNow(store, key, call.client)
    if (items) return this.#answer(call, items)
    whenReadable(store, call.parameter, call.client, (result) => this.#answer(call, result))
  }

  /** A long poll: answers like `get`, but not while the answer would tell the client nothing new. */
  #poll(call: HttpCall): void {
    const wait = call.query.get('wait') ?? ''
    if (!/^\d+$/.test(wait) || Number(wait) > WAIT_S_MAX || call.query.has('read')) {
      return call.fail('invalid', `wait= takes 0 to ${WAIT_S_MAX} seconds, and excludes read=`)
    }
    whenReadable(this.#store, call.parameter, call.client, (items) => {
      const isOld = typeof items !== 'string' && isKnown(call, items.get(call.parameter))
      if (isOld && Number(wait) > 0) void this.#awaitChange(call, 1000 * Number(wait))
      else this.#answer(call, items)
    })
  }

  async #awaitChange(call: HttpCall, limitMs: number): Promise<void> {
    const { parameter: key, request } = call
    let preconditions = preconditionsOf(call)
    let isSeen = false
    let whyStale: string | null = null
    const isStillKnown = (event: WatchEvent): boolean => {
      if (event.type === 'stale') whyStale = event.error.message
      if (event.type === 'synced') return isSeen || isKnown(call, undefined)
      if (event.type !== 'put') return false
      // Some changes, such as `touch`, keep the ETag.
      if (isSeen && preconditions.noneMatch !== '*') {
        preconditions = { ...preconditions, noneMatch: null }
        return false
      }
      isSeen = true
      return isKnown(call, event.item)
    }
    request.socket.setTimeout(limitMs + REQUEST_STALLED_MS)
    const failure = await this.#watchers.poll(call, { key, isPrefix: false }, limitMs, isStillKnown)
    request.socket.setTimeout(REQUEST_STALLED_MS)
    if (failure) return call.fail(failure.error, failure.message)
    if (whyStale !== null) return call.fail('notRead', whyStale)
    if (call.isGone) return
    whenReadable(this.#store, key, call.client, (items) => this.#answer(call, items, preconditions))
  }

  #answer(call: HttpCall, items: Items | string, preconditions = preconditionsOf(call)): void {
    if (typeof items === 'string') return call.fail('notRead', items)
    const store = this.#store
    // Browsing must affect neither the hit rate nor the choice of items to evict.
    const isUse = !call.isFromPage
    const item = items.look(call.parameter, isUse ? Math.floor(this.#wallMs() / 1000) : undefined)
    if (isUse) store.stats.read(call.parameter, item !== undefined)
    if (!item) return call.fail('notFound', NO_KEY)
    const tag = `"${item.casUnique}"`
    const failed = failedPrecondition(preconditions, tag)
    if (failed === 'match') return call.fail('condition', OTHER_VERSION)
    const leftS = item.expiresAtMs > 0 ? (store.preview(item, NO_OPTIONS).reply?.ttlS ?? 0) : -1
    const headers = ['ETag', tag, TTL_HEADER, String(leftS)]
    if (leftS >= 0) headers.push('Expires', httpDate(this.#unixMs() + 1000 * leftS))
    if (failed === 'noneMatch') return call.reply(304, headers)
    const value = isLarge(item.value.length) ? item.value : call.join([item.value])
    headers.push(FLAGS_HEADER, String(item.flags), ...this.#kindHeader(call))
    call.reply(200, [...BYTES, ...headers], value)
  }

  #kindHeader({ parameter: key }: HttpCall): Headers {
    const kind = this.#kindOf(key)
    return kind === null ? [] : [KIND_HEADER, kind]
  }

  put(call: HttpCall): void {
    const keepsExpiry = call.query.get('ttl') === 'keep'
    const exptime = keepsExpiry ? '0' : this.#exptimeOf(call)
    if (exptime === null) return
    const flags = canonicalFlags(call.header(FLAGS_HEADER.toLowerCase()) ?? '0')
    if (flags === null) return call.fail('invalid', `${FLAGS_HEADER} must be a 32-bit number`)
    const write = (body: Buffer) =>
      this.#writeIf(call, (condition) => {
        const unique = 'unique' in condition ? [condition.unique] : []
        const verb = verbFor(condition)
        const options = keepsExpiry && verb !== 'add' ? ['keep'] : []
        const words = [flags, exptime, body.length, ...unique, ...options]
        return [keyCommand(verb, call.parameter, words), body, LINE_END]
      })
    const { match, noneMatch } = preconditionsOf(call)
    const beforeError = (send: () => void) =>
      match || noneMatch ? send() : removeOldValue(this.#store, call, send)
    call.body(this.#store.itemSizeMax, write, beforeError)
  }

  delete(call: HttpCall): void {
    this.#line(call, 'delete')
  }

  /** `?incr=`, `?decr=`, `?append`, `?prepend` or `?touch=`. */
  change(call: HttpCall): void {
    if (call.query.size !== 1) return call.fail('invalid', WHICH_CHANGE)
    if (call.query.has('touch')) return this.#touch(call)
    for (const verb of ['incr', 'decr'] as const) {
      const delta = call.query.get(verb)
      if (delta === null) continue
      const number = canonicalUint64(delta)
      if (number !== null) return this.#line(call, verb, number)
      return call.fail('invalid', `${verb}= must be an integer from 0 to 2^64 - 1`)
    }
    const verb = (['append', 'prepend'] as const).find((name) => call.query.has(name))
    if (!verb) return call.fail('invalid', WHICH_CHANGE)
    call.body(this.#store.itemSizeMax, (body) => {
      this.#writeIf(call, (condition) => [
        keyCommand(verb, call.parameter, [0, 0, body.length, ...comparing(condition)]),
        body,
        LINE_END,
      ])
    })
  }

  #touch(call: HttpCall): void {
    const { match, noneMatch } = preconditionsOf(call)
    if (match || noneMatch) return call.fail('invalid', 'touch= takes no If-Match or If-None-Match')
    const exptime = call.query.get('touch') === '0' ? '0' : this.#exptimeOf(call, 'touch')
    if (exptime === null) return
    this.#write(call, [keyCommand('touch', call.parameter, [exptime])], { kind: 'none' })
  }

  #line(call: HttpCall, verb: Verb, ...operands: string[]): void {
    this.#writeIf(call, (condition) => [
      keyCommand(verb, call.parameter, [...operands, ...comparing(condition)]),
    ])
  }

  /** @returns null, after replying with an error, if the parameter is invalid. */
  #exptimeOf(call: HttpCall, name: 'ttl' | 'touch' = 'ttl'): string | null {
    const ttl = call.query.get(name)
    if (ttl === null) return '0'
    const seconds = Number(ttl)
    if (!/^\d+$/.test(ttl) || seconds < 1 || seconds > TTL_S_MAX) {
      call.fail(
        'invalid',
        `${name}= must be 1 or more seconds; ${name === 'ttl' ? 'omit it' : 'use 0'} for no expiry`,
      )
      return null
    }
    if (seconds <= RELATIVE_EXPTIME_MAX) return String(seconds)
    return String(Math.ceil(this.#unixMs() / 1000) + seconds)
  }

  /**
   * Writes if the request's preconditions hold. Where no command can check them, it reads the key,
   * checks them here, and writes on condition that the key has not changed since.
   */
  #writeIf(call: HttpCall, commandFor: CommandFor, attemptsLeft = ATTEMPTS_MAX): void {
    const store = this.#store
    const preconditions = preconditionsOf(call)
    if (preconditions.noneMatch?.length === 0) {
      return call.fail('invalid', 'If-None-Match takes *, or ETags with their quotes')
    }
    const canCreate = call.request.method === 'PUT'
    const direct = commandCondition(preconditions, canCreate)
    if (direct) return this.#write(call, commandFor(direct), direct)
    if (attemptsLeft === 0) {
      return call.fail('notStored', 'not stored: other clients keep changing the key; try again')
    }
    whenReadable(store, call.parameter, call.client, (items) => {
      if (typeof items === 'string') return call.fail('notStored', `not stored: ${items}`)
      const item = items.get(call.parameter)
      const failed = failedPrecondition(preconditions, item ? `"${item.casUnique}"` : null)
      if (failed === 'match') return call.fail('condition', item ? OTHER_VERSION : NO_KEY)
      if (failed === 'noneMatch') return call.fail('condition', KEY_EXISTS)
      if (!item && !canCreate) return call.fail('notFound', NO_KEY)
      const unchanged: Precondition = item ? { unique: String(item.casUnique) } : { kind: 'absent' }
      const retry = () => this.#writeIf(call, commandFor, attemptsLeft - 1)
      this.#write(call, commandFor(unchanged), unchanged, retry)
    })
  }

  /** @param onConflict Called instead of answering if the condition does not hold. */
  #write(
    call: HttpCall,
    parts: readonly Buffer[],
    condition: Precondition,
    onConflict?: () => void,
  ): void {
    const fail = ({ code, message }: ReplyError) => call.fail(code, message)
    const command = Loan.join(parts)
    writeKey(this.#store, call, command.bytes, fail, ({ reply: line, item, index }) => {
      const tag = `"${item?.casUnique ?? index}"`
      const isConflict = line === 'EXISTS' || line === 'NOT_FOUND' || line === 'NOT_STORED'
      const isJoin = call.request.method === 'POST'
      if (isJoin && line === 'NOT_STORED' && item) call.fail('tooLarge', TOO_LONG)
      else if (isConflict && onConflict) onConflict()
      else if (line === 'STORED') call.reply(204, ['ETag', tag, ...this.#kindHeader(call)])
      else answerApplied(call, line, tag, condition)
    })
    command.release()
  }
}

/** Removes the old value of an evictable key whose new value is refused; see refused-sets.ts. */
export function removeOldValue(store: ClientStore, call: HttpCall, done: () => void): void {
  writeInTurn(store, refusedSet(call.parameter, 'too_large'), waiterOf(call.client, done))
}

function answerApplied(call: HttpCall, line: string, tag: string, condition: Precondition): void {
  const isBare = 'kind' in condition && condition.kind === 'none'
  switch (line) {
    case 'DELETED':
    case 'TOUCHED':
      return call.reply(204)
    case 'EXISTS':
      return call.fail('condition', OTHER_VERSION)
    case 'NOT_FOUND':
      return isBare ? call.fail('notFound', NO_KEY) : call.fail('condition', NO_KEY)
    case 'NOT_STORED':
      if (isBare) return call.fail('notFound', NO_KEY)
      return 'kind' in condition && condition.kind === 'absent'
        ? call.fail('condition', KEY_EXISTS)
        : call.fail('condition', NO_KEY)
  }
  if (/^\d+$/.test(line)) return call.reply(200, [...TEXT, 'ETag', tag], line)
  call.fail('notStored', line)
}

/** Writes a command and counts it in the statistics. */
export function writeKey(
  store: ClientStore,
  call: HttpCall,
  command: Buffer,
  onError: (error: ReplyError) => void,
  onReply: (outcome: Extract<WriteOutcome, { kind: 'applied' }>) => void,
): void {
  const { stats } = store
  const kind = stats.kindOf(command)
  stats.requestCount++
  const done = (outcome: WriteOutcome) => {
    stats.wrote(kind, outcome)
    const error = errorOf(outcome)
    if (error) onError(error)
    else if (outcome.kind === 'applied') onReply(outcome)
  }
  writeInTurn(store, command, {
    ...waiterOf(call.client, done),
    mayBeProvisional: true,
    mayBeUnlogged: true,
  })
}

function verbFor(condition: Precondition): StoreVerb {
  if ('unique' in condition) return 'cas'
  return ({ none: 'set', exists: 'replace', absent: 'add' } as const)[condition.kind]
}

/** The command option that makes a write conditional on the item's CAS unique. */
function comparing(condition: Precondition): string[] {
  return 'unique' in condition ? [`compare=${condition.unique}`] : []
}

/** Whether the client has this state: the item that `If-None-Match` names or, without it, none. */
function isKnown(
  call: HttpCall,
  item: { readonly casUnique: number | bigint } | undefined,
): boolean {
  const preconditions = preconditionsOf(call)
  if (!item) return preconditions.noneMatch === null
  return failedPrecondition(preconditions, `"${item.casUnique}"`) === 'noneMatch'
}

function preconditionsOf(call: HttpCall): Preconditions {
  return {
    match: parseTags(call.header('if-match')),
    noneMatch: parseTags(call.header('if-none-match')),
  }
}

/**
 * Lists keys, a page at a time.
 *
 * The cursor is the last key scanned, so it needs no state and works on any server. A page is built
 * in small steps that yield to other work. If few keys match, a partial page is returned in time.
 */
import type { Clock, Timers } from '../io/io.ts'
import { KEY_BYTES_MAX } from '../protocol/bounds.ts'
import { decodeUtf8 } from '../protocol/latin1.ts'
import { readerOf } from '../server/read/reads.ts'
import type { ClientStore } from '../server/service/client-store.ts'
import type { ItemLists } from '../server/service/dump-reply.ts'
import type { ListedItem, ListedPart } from '../server/shards/routing/lists.ts'
import type { HttpCall } from './call.ts'
import type { KindOf } from './key-kinds.ts'
import { KEYS_PATH, keyReference } from './key-paths.ts'
import { KEY_LIST_PATH } from './keys.ts'
import { decodePath, type HttpRoute } from './routes.ts'

const LIMIT = { default: 100, max: 1_000 } as const
/** Items scanned per step. */
const STEP_ITEMS = 128
/** Pause between steps, because listing has low priority. */
const PAUSE_MS = 1
/** Time limit for filling a page. */
const PAGE_MS = 1_000

export interface KeyListOptions {
  readonly store: ClientStore
  readonly lists: () => ItemLists
  readonly kindOf: KindOf
  readonly clock: Clock
  readonly timers: Timers
}

interface Page {
  readonly prefix: string
  readonly limit: number
  readonly isText: boolean
  /** Whether stale results are acceptable. */
  readonly isLocal: boolean
  readonly untilMs: number
  readonly lines: string[]
}

export function keyListRoute(options: KeyListOptions): HttpRoute {
  const query = ['prefix', 'limit', 'after', 'read']
  return { method: 'GET', path: KEY_LIST_PATH, query, handle: (call) => list(call, options) }
}

function list(call: HttpCall, options: KeyListOptions): void {
  const { store, clock } = options
  const limit = Number(call.query.get('limit') ?? LIMIT.default)
  if (!(Number.isInteger(limit) && limit >= 1 && limit <= LIMIT.max)) {
    return call.fail('invalid', `limit= takes a number from 1 to ${LIMIT.max}`)
  }
  const prefix = queryBytes(call.request.url, 'prefix')
  if (prefix === null) return call.fail('invalid', 'a % needs two hexadecimal digits')
  const cursor = call.query.get('after')
  const after = cursor ? Buffer.from(cursor, 'base64url').toString('latin1') : null
  // A cursor longer than a key cannot be sent to other shards.
  const isTooLong = after !== null && after.length > KEY_BYTES_MAX
  if (isTooLong && store.isSharded) {
    return call.fail('invalid', 'after= must be the next value of a previous page')
  }
  const isLocal = call.query.get('read') === 'local'
  const begin = () => {
    const isText = prefersText(call.header('accept') ?? '')
    const untilMs = clock.monotonicMs() + PAGE_MS
    scan(call, { prefix, limit, isText, isLocal, untilMs, lines: [] }, after, options)
  }
  // A sharded listing confirms only the shards that it reads, which may not include this server's.
  if (isLocal || store.isSharded) return begin()
  const done = (why: string | null) => (why === null ? begin() : call.fail('notRead', why))
  store.barrier(readerOf(done, call.client))
}

/** Whether `Accept` weights text above JSON, or weights them equally and lists text first. */
function prefersText(accept: string): boolean {
  const ranges = accept.toLowerCase().replace(/[ \t]/g, '').split(',')
  const weightOf = (...bySpecificity: string[]): number => {
    const [range] = bySpecificity.flatMap((type) =>
      ranges.filter((each) => each.split(';')[0] === type),
    )
    return range === undefined ? 0 : Number(/;q=([\d.]+)/.exec(range)?.[1] ?? 1)
  }
  const text = weightOf('text/plain', 'text/*', '*/*')
  const json = weightOf('application/json', 'application/*', '*/*')
  return text > json || (text > 0 && text === json && /^text\/plain\b/.test(ranges[0] ?? ''))
}

/** Scans the next items after the key `after`. */
function scan(call: HttpCall, page: Page, after: string | null, options: KeyListOptions): void {
  if (call.isGone) return
  const lists = options.lists()
  const take = (part: ListedPart | string) => takePart(call, page, part, lists, options)
  if (lists.ofAllShards) {
    lists.ofAllShards({ after, looksMax: STEP_ITEMS, isLocal: page.isLocal }, take)
  } else take(lists.itemsAfter(after, STEP_ITEMS) ?? 'this server belongs to no cluster')
}

function takePart(
  call: HttpCall,
  page: Page,
  part: ListedPart | string,
  lists: ItemLists,
  options: KeyListOptions,
): void {
  if (call.isGone) return
  const { clock, timers, kindOf } = options
  const { prefix, limit, lines } = page
  if (typeof part === 'string') return call.fail('notRead', part)
  const own = call.user?.prefix ?? ''
  let lastOwn: string | null = null
  for (const [key, item] of part.items) {
    if (!key.startsWith(own)) continue
    lastOwn = key
    if (!key.startsWith(prefix)) continue
    lines.push(page.isText ? keyReference(key) : describe(key, item, lists, kindOf))
    if (lines.length === limit) return answer(call, page, key)
  }
  if (part.last === null) return answer(call, page, null)
  // The cursor reveals a key, so it must be a key that this user may see.
  const cursor = own === '' ? part.last : lastOwn
  if (cursor !== null && clock.monotonicMs() > page.untilMs) return answer(call, page, cursor)
  timers.after(PAUSE_MS, () => scan(call, page, part.last, options))
}

/** @param last The key after which the next page begins; null on the last page. */
function answer(call: HttpCall, { isText, lines }: Page, last: string | null): void {
  const next = last === null ? null : Buffer.from(last, 'latin1').toString('base64url')
  if (!isText) {
    const body = `{"keys":[${lines.join(',')}],"next":${JSON.stringify(next)}}\n`
    return call.reply(200, ['Content-Type', 'application/json; charset=utf-8'], body)
  }
  const more = next === null ? [] : ['Raftcached-Next', next]
  const body = lines.map((line) => `${line}\n`).join('')
  call.reply(200, ['Content-Type', 'text/plain; charset=utf-8', ...more], body)
}

function describe(
  key: string,
  item: ListedItem,
  { logTimeAheadMs }: ItemLists,
  kindOf: KindOf,
): string {
  const { value, flags, casUnique, expiresAtMs } = item
  return JSON.stringify({
    key: keyAsText(key),
    path: KEYS_PATH + keyReference(key),
    size: value.length,
    flags,
    etag: `"${casUnique}"`,
    expiresAtMs: expiresAtMs === 0 ? null : expiresAtMs - logTimeAheadMs,
    kind: kindOf(key),
  })
}

/** The key as text; null if its bytes are not UTF-8. */
export function keyAsText(key: string): string | null {
  return decodeUtf8(Buffer.from(key, 'latin1'))
}

/** A query parameter, decoded to latin1; null if its percent-encoding is invalid. */
export function queryBytes(url = '', name: string): string | null {
  const query = url.slice(url.indexOf('?') + 1)
  const value = query.split('&').find((part) => part.startsWith(`${name}=`)) ?? ''
  return decodePath(value.slice(name.length + 1).replaceAll('+', ' '))
}

/** Reads and changes one key through the public HTTP API. Does not touch the DOM. */
import { effectOf, type HttpReply, messageOf } from './replies.ts'
import type { KeyKind } from './snapshot.ts'
import type { Sources } from './sources.ts'
import { areSame, type Bytes } from './values.ts'
import { sentence } from './words.ts'

export const KEYS_PATH = '/v1/keys/'
export const LOCAL_NOTE = 'No leader confirmed this: it may be out of date.'
export const GONE_NOTE =
  'The key no longer exists: it has expired, or was deleted, flushed or evicted.'

export const KEY_KINDS = {
  kept: { name: 'kept', note: 'It is kept on disk, and survives a restart or a crash.' },
  cached: { name: 'cached', note: 'It is not kept, so it may be evicted or flushed.' },
  volatile: {
    name: 'memory only',
    note: 'It is not kept: it is in memory only, may be evicted, and is lost when the server stops.',
  },
} as const

type Asker = Pick<Sources, 'request'>

/** The time of the server that the page polls. */
interface Clock {
  readonly nowMs: number
}

export interface PageItem {
  readonly path: string
  readonly value: Bytes
  readonly etag: string
  readonly flags: string
  readonly expiresAtMs: number | null
  /** The seconds left when it was read; -1 for no expiry. */
  readonly leftS: number
  /** null if the server does not say. */
  readonly kind: KeyKind | null
  readonly isLocal: boolean
}

export interface Saved {
  readonly outcome: ReturnType<typeof effectOf>
  readonly text: string
  /** The key's current item, if known. */
  readonly now?: PageItem
}

/** Browsers and proxies resolve `.`, `..` and `//` in a path, so such keys go in the query. */
export function keyPath(encodedKey: string): string {
  const name = encodedKey.replaceAll('/', '%2F')
  if (!/(^|%2F)(\.\.?(%2F|$)|%2F)/.test(name)) return KEYS_PATH + name
  return `${KEYS_PATH}?key=${name.replace(/[&+]/g, encodeURIComponent)}`
}

function withParameter(path: string, parameter: string): string {
  return `${path}${path.includes('?') ? '&' : '?'}${parameter}`
}

/** Falls back to a local, possibly stale read if there is no leader. */
export async function read(asker: Asker, path: string): Promise<HttpReply & { isLocal: boolean }> {
  const reply = await asker.request(path)
  if (reply.status === 503) {
    const local = await asker.request(withParameter(path, 'read=local'))
    if (local.status === 200) return { ...local, isLocal: true }
  }
  return { ...reply, isLocal: false }
}

/** @param listed The key's path from a listing. @returns an error message if the read fails. */
export async function readItem(asker: Asker, listed: string): Promise<PageItem | string> {
  // A listed path may have `//` or `%2F..%2F`, which a reverse proxy would resolve.
  const path = keyPath(listed.slice(KEYS_PATH.length).replace(/^\?key=/, ''))
  return itemOf(path, await read(asker, path))
}

function itemOf(path: string, reply: HttpReply & { isLocal: boolean }): PageItem | string {
  if (reply.status !== 200) return reasonIn(reply)
  const { headers, body: value, isLocal } = reply
  return {
    path,
    value,
    isLocal,
    etag: headers.get('etag') ?? '',
    flags: headers.get('raftcached-flags') ?? '0',
    expiresAtMs: expiryIn(headers),
    leftS: Number(headers.get('raftcached-ttl')),
    kind: kindIn(headers),
  }
}

export function kindIn(headers: Headers): KeyKind | null {
  return headers.get('raftcached-kind') as KeyKind | null
}

export function expiryIn(headers: Headers): number | null {
  const expires = headers.get('expires')
  return expires === null ? null : Date.parse(expires)
}

/** The item's TTL in seconds; 0 for no expiry. */
export function ttlOf({ expiresAtMs, leftS }: PageItem): number {
  return expiresAtMs === null ? 0 : Math.max(1, leftS)
}

/**
 * Stores the value only if the key still has the item's version. Preserves the flags.
 * @param ttlS The new TTL; 0 for no expiry, and null to keep the expiry.
 */
export async function saveItem(
  asker: Asker,
  item: PageItem,
  value: Bytes,
  ttlS: number | null,
  clock: Clock,
): Promise<Saved> {
  const { path } = item
  // Read again, because a touch changes the expiry but not the version.
  const before = await readConfirmed(asker, path)
  if (typeof before === 'string') return { outcome: 'never', text: before }
  const isOnlyTtlMissing = ttlS !== null && areSame(before.value, value)
  if (before.etag !== item.etag && !isOnlyTtlMissing) return compared(before, value)
  const ttl = ttlS ?? 'keep'
  const target = ttl === 0 ? path : withParameter(path, `ttl=${ttl}`)
  const headers = { 'if-match': before.etag, 'raftcached-flags': before.flags }
  const reply = await asker.request(target, { method: 'PUT', headers, body: value })
  const outcome = effectOf(reply)
  if (outcome === 'done') {
    const etag = reply.headers.get('etag') ?? ''
    const stored = { ...before, value, etag, kind: kindIn(reply.headers) }
    const now = ttlS === null ? stored : await withNewTtl(asker, stored, ttlS, clock)
    return { ...resultOf(reply), now }
  }
  const why = reasonIn(reply)
  if (outcome === 'unknown') return notKnown(why)
  if (reply.status !== 412) return { outcome, text: why }
  // Browsers retry a request whose connection breaks, so this save may have caused the conflict.
  const now = await readConfirmed(asker, path)
  if (typeof now === 'string') return notKnown(why)
  if (ttlS === null || !areSame(now.value, value)) return compared(now, value)
  return { outcome: 'unknown', text: 'The key has this value. Save again to apply the TTL.', now }
}

/** @param ttlS 0 for no expiry. */
export async function createItem(
  asker: Asker,
  path: string,
  value: Bytes,
  ttlS: number,
): Promise<Saved> {
  const target = ttlS === 0 ? path : withParameter(path, `ttl=${ttlS}`)
  const headers = { 'if-none-match': '*' }
  const reply = await asker.request(target, { method: 'PUT', headers, body: value })
  if (reply.status !== 412) return resultOf(reply)
  // Browsers retry a request whose connection breaks, so this request may have created the key.
  const now = await readConfirmed(asker, path)
  if (typeof now === 'string') return notKnown(reasonIn(reply))
  return areSame(now.value, value)
    ? { outcome: 'unknown', text: 'The key exists and has this value. Check its expiry.' }
    : resultOf(reply)
}

/** Deletes the key only if it still has the item's version. */
export async function deleteItem(asker: Asker, { path, etag }: PageItem): Promise<Saved> {
  const reply = await asker.request(path, { method: 'DELETE', headers: { 'if-match': etag } })
  if (reply.status !== 412) return resultOf(reply)
  const { status } = await asker.request(path, { method: 'HEAD' })
  if (status === 404) return { outcome: 'done', text: '' }
  return status === 200
    ? { outcome: 'never', text: 'Another client changed the key. Read it again first.' }
    : { outcome: 'unknown', text: reasonIn(reply) }
}

/** Changes only the expiry. @param ttlS 0 for no expiry. */
export async function touchItem(
  asker: Asker,
  item: PageItem,
  ttlS: number,
  clock: Clock,
): Promise<Saved> {
  const target = withParameter(item.path, `touch=${ttlS}`)
  const result = resultOf(await asker.request(target, { method: 'POST' }))
  if (result.outcome !== 'done') return result
  return { ...result, now: await withNewTtl(asker, item, ttlS, clock) }
}

/** The item after its TTL was set. The expiry is estimated only if no server reports it. */
async function withNewTtl(
  asker: Asker,
  item: PageItem,
  ttlS: number,
  clock: Clock,
): Promise<PageItem> {
  if (ttlS === 0) return { ...item, expiresAtMs: null, leftS: -1 }
  const now = await readConfirmed(asker, item.path)
  // Keeping the old version makes a later save conflict with a value that the user has not seen.
  return typeof now === 'string'
    ? { ...item, expiresAtMs: clock.nowMs + 1_000 * ttlS, leftS: ttlS }
    : { ...item, expiresAtMs: now.expiresAtMs, leftS: now.leftS }
}

function resultOf(reply: HttpReply): Saved {
  const outcome = effectOf(reply)
  if (outcome !== 'done') return { outcome, text: reasonIn(reply) }
  const kind = kindIn(reply.headers)
  return { outcome, text: kind ? KEY_KINDS[kind].note : '' }
}

function reasonIn(reply: HttpReply): string {
  if (reply.status === 404) return GONE_NOTE
  return sentence(messageOf(reply).replace(/^(not stored|outcome unknown): /, ''))
}

async function readConfirmed(asker: Asker, path: string): Promise<PageItem | string> {
  return itemOf(path, { ...(await asker.request(path)), isLocal: false })
}

function notKnown(why: string): Saved {
  return {
    outcome: 'unknown',
    text: `${why} The value may have been stored, or may still be. It is safe to save again.`,
  }
}

/** The outcome for a key whose version changed after it was read. */
function compared(now: PageItem, value: Bytes): Saved {
  if (areSame(now.value, value))
    return { outcome: 'done', text: 'The key has this value already.', now }
  return {
    outcome: 'never',
    text: 'Another client changed the key. Its current value is shown below your text.',
    now,
  }
}

/** Reads and changes one key through the public HTTP API. Does not touch the DOM. */
import { messageOf, outcomeOf, type Reply } from './replies.ts'
import type { Sources } from './sources.ts'
import { areSame, type Bytes } from './values.ts'
import { sentence } from './words.ts'

export const KEYS_PATH = '/v1/keys/'
export const LOCAL_NOTE = 'No leader confirmed this: it may be out of date.'

type Asker = Pick<Sources, 'request'>

export interface Item {
  readonly path: string
  readonly value: Bytes
  readonly etag: string
  readonly flags: string
  readonly expiresAtMs: number | null
  readonly isLocal: boolean
}

export interface Saved {
  readonly outcome: ReturnType<typeof outcomeOf>
  readonly text: string
  /** The key's current item, if known. */
  readonly now?: Item
}

/** Browsers resolve `.` and `..` in a path, so slashes are encoded and those keys go in the query. */
export function keyPath(encodedKey: string): string {
  const name = encodedKey.replaceAll('/', '%2F')
  return KEYS_PATH + (/^\.\.?$/.test(name) ? `?key=${name}` : name)
}

function withParameter(path: string, parameter: string): string {
  return `${path}${path.includes('?') ? '&' : '?'}${parameter}`
}

/** Falls back to a local, possibly stale read if there is no leader. */
export async function read(asker: Asker, path: string): Promise<Reply & { isLocal: boolean }> {
  const reply = await asker.request(path)
  if (reply.status === 503) {
    const local = await asker.request(withParameter(path, 'read=local'))
    if (local.status === 200) return { ...local, isLocal: true }
  }
  return { ...reply, isLocal: false }
}

/** @param listed The key's path from a listing. @returns an error message if the read fails. */
export async function readItem(asker: Asker, listed: string): Promise<Item | string> {
  // Servers of earlier versions list paths with dot segments.
  const path = keyPath(listed.slice(KEYS_PATH.length))
  return itemOf(path, await read(asker, path))
}

function itemOf(path: string, reply: Reply & { isLocal: boolean }): Item | string {
  if (reply.status !== 200) return sentence(messageOf(reply))
  const { headers, body: value, isLocal } = reply
  return {
    ...{ path, value, isLocal },
    etag: headers.get('etag') ?? '',
    flags: headers.get('raftcached-flags') ?? '0',
    expiresAtMs: expiryIn(headers),
  }
}

export function expiryIn(headers: Headers): number | null {
  const expires = headers.get('expires')
  return expires === null ? null : Date.parse(expires)
}

/** Stores the value only if the key still has the item's version. Preserves flags and expiry. */
export async function saveItem(
  asker: Asker,
  item: Item,
  value: Bytes,
  clock: { readonly nowMs: number },
): Promise<Saved> {
  const { path, etag, flags } = item
  // Read again, because a touch changes the expiry but not the version.
  const before = await readConfirmed(asker, path)
  if (typeof before === 'string') return { outcome: 'never', text: before }
  if (before.etag !== etag) return compared(before, value)
  const { expiresAtMs } = before
  const { nowMs } = clock
  const ttl = expiresAtMs === null ? null : Math.max(1, Math.ceil((expiresAtMs - nowMs) / 1_000))
  const target = ttl === null ? path : withParameter(path, `ttl=${ttl}`)
  const headers = { 'if-match': etag, 'raftcached-flags': flags }
  const reply = await asker.request(target, { method: 'PUT', headers, body: value })
  const outcome = outcomeOf(reply)
  if (outcome === 'done') {
    const now = { ...before, value, etag: reply.headers.get('etag') ?? '' }
    return { outcome, text: 'It is on the disks of a majority.', now }
  }
  const why = reasonIn(reply)
  if (outcome === 'unknown') return notKnown(why)
  if (reply.status !== 412) return { outcome, text: why }
  // Browsers retry a request whose connection breaks, so this save may have caused the conflict.
  const now = await readConfirmed(asker, path)
  return typeof now === 'string' ? notKnown(why) : compared(now, value)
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
export async function deleteItem(asker: Asker, { path, etag }: Item): Promise<Saved> {
  const reply = await asker.request(path, { method: 'DELETE', headers: { 'if-match': etag } })
  if (reply.status !== 412) return resultOf(reply)
  const { status } = await asker.request(path, { method: 'HEAD' })
  if (status === 404) return { outcome: 'done', text: '' }
  return status === 200
    ? { outcome: 'never', text: 'Another client changed the key. Read it again first.' }
    : { outcome: 'unknown', text: reasonIn(reply) }
}

/** Changes only the expiry. @param ttlS 0 for no expiry. */
export async function touchItem(asker: Asker, item: Item, ttlS: number): Promise<Saved> {
  const target = withParameter(item.path, `touch=${ttlS}`)
  const result = resultOf(await asker.request(target, { method: 'POST' }))
  if (result.outcome !== 'done') return result
  const now = await readConfirmed(asker, item.path)
  if (typeof now === 'string') return result
  // Keeping the old version makes a later save conflict with a value that the user has not seen.
  return { ...result, now: { ...item, expiresAtMs: now.expiresAtMs } }
}

function resultOf(reply: Reply): Saved {
  const outcome = outcomeOf(reply)
  return { outcome, text: outcome === 'done' ? '' : reasonIn(reply) }
}

function reasonIn(reply: Reply): string {
  return sentence(messageOf(reply).replace(/^(not stored|outcome unknown): /, ''))
}

async function readConfirmed(asker: Asker, path: string): Promise<Item | string> {
  return itemOf(path, { ...(await asker.request(path)), isLocal: false })
}

function notKnown(why: string): Saved {
  return {
    outcome: 'unknown',
    text: `${why} The value may have been stored, or may still be. It is safe to save again.`,
  }
}

/** The outcome for a key whose version changed after it was read. */
function compared(now: Item, value: Bytes): Saved {
  if (areSame(now.value, value))
    return { outcome: 'done', text: 'The key has this value already.', now }
  return {
    outcome: 'never',
    text: 'Another client changed the key. Your text is above, and the current value is below.',
    now,
  }
}

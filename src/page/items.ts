/** Reads and saves one key, over the routes that every HTTP client has. Draws nothing. */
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
  /** What the key has now, if that is known. */
  readonly now?: Item
}

/** Without a leader it takes what the server has. */
export async function read(asker: Asker, path: string): Promise<Reply & { isLocal: boolean }> {
  const reply = await asker.request(path)
  if (reply.status === 503) {
    const local = await asker.request(`${path}${path.includes('?') ? '&' : '?'}read=local`)
    if (local.status === 200) return { ...local, isLocal: true }
  }
  return { ...reply, isLocal: false }
}

/** @param listed The key's path in a list. @returns a text for people where it can't be read. */
export async function readItem(asker: Asker, listed: string): Promise<Item | string> {
  // Browsers take dots between slashes for steps to another folder.
  const name = listed.slice(KEYS_PATH.length).replaceAll('/', '%2F')
  if (/^\.\.?$/.test(name)) return 'A browser can’t ask for this key; the client command can.'
  const path = KEYS_PATH + name
  const reply = await read(asker, path)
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

/** Stores the value only if the key still has that item's version. Flags and expiry stay. */
export async function saveItem(
  asker: Asker,
  item: Item,
  value: Bytes,
  nowMs: number,
): Promise<Saved> {
  const { path, etag, flags, expiresAtMs } = item
  const ttl =
    expiresAtMs === null ? '' : `?ttl=${Math.max(1, Math.ceil((expiresAtMs - nowMs) / 1_000))}`
  const headers = { 'if-match': etag, 'raftcached-flags': flags }
  const reply = await asker.request(path + ttl, { method: 'PUT', headers, body: value })
  const outcome = outcomeOf(reply)
  if (outcome === 'done') {
    const now = { ...item, value, etag: reply.headers.get('etag') ?? '', isLocal: false }
    return { outcome, text: 'It is on the disks of a majority.', now }
  }
  const why = sentence(messageOf(reply).replace(/^(not stored|outcome unknown): /, ''))
  if (outcome === 'unknown') {
    return {
      outcome,
      text: `${why} It may have been stored, or may be yet. To save again is safe.`,
    }
  }
  const now = reply.status === 412 ? await readItem(asker, path) : ''
  if (typeof now === 'string') return { outcome, text: why }
  // An earlier attempt has stored it, maybe one that the browser repeated by itself.
  if (areSame(now.value, value))
    return { outcome: 'done', text: 'The key has this value already.', now }
  return {
    outcome,
    text: 'Somebody else has changed the key. Your text is still above, and theirs below.',
    now,
  }
}

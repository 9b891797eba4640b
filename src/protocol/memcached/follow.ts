/**
 * The wire format of watches, described in docs/internals/formats.md. Pure.
 *
 * The verb is `follow`, because memcached uses `watch` for its log stream. A subscription covers
 * one key or prefix within a set of hash ranges. The client chooses its ID, and every message
 * carries it, so that many subscriptions share a connection.
 */
import { KEY_BYTES_MAX } from '../bounds.ts'
import { ALL_HASHES, type HashRange, isRange, union } from '../cluster/hash-ranges.ts'
import { hashOf } from '../key-hash.ts'

/** What is watched. `key` is latin1; as a prefix it may be empty. */
export interface WatchTarget {
  readonly key: string
  readonly isPrefix: boolean
  /** For listing a prefix: all items are reported as empty, and expiry only once they are swept. */
  readonly isKeysOnly?: boolean
}

export type FollowRequest = { readonly kind: 'follow'; readonly id: number } & (
  | {
      readonly action: 'start'
      readonly target: WatchTarget
      readonly ranges: readonly HashRange[]
    }
  | { readonly action: 'ack'; readonly bytes: number }
  | { readonly action: 'stop' }
)

/** The codes of `FAILED`, which are also error codes of the client library. */
export const FOLLOW_FAILURES = ['denied', 'busy', 'invalid'] as const
export type FollowFailure = (typeof FOLLOW_FAILURES)[number]

/** A subscription pauses while this many bytes of its changes are unacknowledged. */
export const FOLLOW_WINDOW_BYTES = 256 * 1024
/** The maximum number of hash ranges in one line. */
export const LINE_RANGES_MAX = 32
/** The interval of `ALIVE` messages. */
export const HEARTBEAT_MS = 1_000
/** Either side gives up a connection that could not be confirmed as current for this long. */
export const UNCONFIRMED_MS_MAX = 2_500

const CHANGE_OVERHEAD_BYTES = 64
const NUMBER = /^\d{1,15}$/

/** What a put or a delete counts against the window. */
export function changeBytes(key: string, valueBytes = 0): number {
  return key.length + valueBytes + CHANGE_OVERHEAD_BYTES
}

/** The hashes that the target's keys can have. */
export function hashesOf({ key, isPrefix }: WatchTarget): HashRange {
  return isPrefix ? ALL_HASHES : [hashOf(key), hashOf(key)]
}

/** Percent-encodes the bytes that a word of a line cannot contain. */
export function encodeKey(key: string): string {
  return key.replace(/[^!-$&-~\x80-\xff]/g, (byte) => {
    return `%${byte.charCodeAt(0).toString(16).padStart(2, '0')}`
  })
}

export function decodeKey(word: string): string {
  return word.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)))
}

export function formatRanges(ranges: readonly HashRange[]): string {
  return ranges.map(([first, last]) => `${first}-${last}`).join(',')
}

/** @returns null if the word is not a list of ranges; otherwise the ranges, sorted. */
export function parseRanges(word: string): readonly HashRange[] | null {
  if (!/^\d+-\d+(,\d+-\d+)*$/.test(word)) return null
  const ranges = word.split(',').map((each) => each.split('-').map(Number))
  const isValid = ranges.length <= LINE_RANGES_MAX && ranges.every(isRange)
  return isValid ? union([], ranges as unknown as HashRange[]) : null
}

/** Formats any number of ranges as one word for each line that they need. */
export function rangeWords(ranges: readonly HashRange[]): string[] {
  const words: string[] = []
  for (let at = 0; at < ranges.length; at += LINE_RANGES_MAX) {
    words.push(formatRanges(ranges.slice(at, at + LINE_RANGES_MAX)))
  }
  return words
}

export function formatTarget({ key, isPrefix, isKeysOnly }: WatchTarget): string {
  return `${isKeysOnly ? 'keys' : isPrefix ? 'prefix' : 'key'}=${encodeKey(key)}`
}

/** Parses `follow`, `follow-ack` or `unfollow`. @returns null if the line is malformed. */
export function parseFollow(words: readonly string[]): FollowRequest | null {
  const [verb, idWord = '', first = '', second] = words
  if (!NUMBER.test(idWord) || words.length > 4) return null
  const head = { kind: 'follow', id: Number(idWord) } as const
  if (verb === 'unfollow') return { ...head, action: 'stop' }
  if (verb === 'follow-ack') {
    return NUMBER.test(first) ? { ...head, action: 'ack', bytes: Number(first) } : null
  }
  const isKeysOnly = first.startsWith('keys=')
  const isPrefix = isKeysOnly || first.startsWith('prefix=')
  const key = decodeKey(first.slice(first.indexOf('=') + 1))
  const isTarget = isPrefix || (first.startsWith('key=') && key !== '')
  if (!isTarget || key.length > KEY_BYTES_MAX) return null
  const ranges = second === undefined ? [ALL_HASHES] : parseRanges(second)
  return ranges && { ...head, action: 'start', target: { key, isPrefix, isKeysOnly }, ranges }
}

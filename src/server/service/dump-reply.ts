/**
 * Key listings: `lru_crawler metadump`, `mgdump` and `stats cachedump`. They are built in parts as the
 * client reads them, and pin no state. Pure.
 *
 * Source: memcached's doc/protocol.txt, crawler.c and the behaviour of 1.6.45.
 */
import { keyWord, needsBase64 } from '../../protocol/commands/commands.ts'
import { FORMAT_ERROR } from '../../protocol/memcached/replies.ts'
import { canonicalUint32 } from '../../protocol/numbers.ts'
import { itemBytes } from '../keystore/item-store.ts'
import type { ItemsPart } from '../keystore/state-machine.ts'
import type { ListQuestion } from '../peers/peer-messages.ts'
import type { ListedItem, ListedPart, OnListed } from '../shards/routing/lists.ts'

/** The parts of a long reply. The iterator's return value is the last line. */
export interface PartsOfReply extends Iterator<string, string> {
  /** If present, call it before each `next` and wait for `done`. */
  readonly prepare?: (done: () => void) => void
}

/** The slab class that all items are reported in. */
export const CLASS = 1
const CLASSES_MAX = 64
/** The number of items scanned per part, which keeps a part below 256 KiB. */
const PART_LOOKS = 256
const NO_CLUSTER = 'this server belongs to no cluster'

/** The percent-encoding of each byte. */
const ESCAPES = Array.from({ length: 256 }, (_, byte) => {
  return `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
})

export interface ItemLists {
  /** The next part of a scan (`StateMachine.itemsAfter`); null while not in a cluster. */
  readonly itemsAfter: (key: string | null, looksMax: number) => ItemsPart | null
  /** The same across all shards; absent if the cluster can never be sharded. */
  readonly ofAllShards?: (what: ListQuestion, done: OnListed) => void
  /** Subtract this from expiry times to get Unix time. */
  readonly logTimeAheadMs: number
}

/** Restricts the listings to keys with this prefix. */
export function listsWithin(prefix: string, lists: ItemLists): ItemLists {
  if (prefix === '') return lists
  const { ofAllShards } = lists
  const within = <T extends ListedPart>(part: T): T => {
    return { ...part, items: part.items.filter(([key]) => key.startsWith(prefix)) }
  }
  return {
    logTimeAheadMs: lists.logTimeAheadMs,
    itemsAfter(key, looksMax) {
      const part = lists.itemsAfter(key, looksMax)
      return part && within(part)
    },
    ...(ofAllShards && {
      ofAllShards: (what: ListQuestion, done: OnListed) =>
        ofAllShards(what, (part) => done(typeof part === 'string' ? part : within(part))),
    }),
  }
}

/**
 * @param kind `metadump` describes each item; `mgdump` prints an `mg` command for each.
 * @param classes Comma-separated slab classes, `all` or `hash`.
 */
export function dumpReply(
  kind: 'metadump' | 'mgdump',
  classes: string,
  lists: ItemLists,
): string | PartsOfReply {
  const isAll = classes === 'all' || classes === 'hash'
  const ids = isAll ? [CLASS] : classes.split(',').map((id) => Number(canonicalUint32(id) ?? 0))
  if (!ids.every((id) => id > 0 && id < CLASSES_MAX)) return 'BADCLASS invalid class id\r\n'
  const end = kind === 'metadump' ? 'END\r\n' : 'EN\r\n'
  if (!ids.includes(CLASS)) return `OK\r\n${end}`
  const lineOf = kind === 'metadump' ? metadumpLine : mgdumpLine
  return listing({ start: 'OK\r\n', lineOf, end, linesMax: Number.POSITIVE_INFINITY }, lists)
}

interface ListingFormat {
  readonly start: string
  /** Empty for an item that is left out. */
  readonly lineOf: (key: string, item: ListedItem, lists: ItemLists) => string
  readonly end: string
  readonly linesMax: number
}

function listing(format: ListingFormat, lists: ItemLists): PartsOfReply {
  if (lists.ofAllShards) return dumpOfAll(format, lists, lists.ofAllShards)
  return dump(format, lists, (last) => lists.itemsAfter(last, PART_LOOKS) ?? NO_CLUSTER)
}

/** @param partAfter Returns the items after a key, or an error message. */
function* dump(
  { start, lineOf, end, linesMax }: ListingFormat,
  lists: ItemLists,
  partAfter: (last: string | null) => ListedPart | string,
): Generator<string, string> {
  let before = start
  let leftCount = linesMax
  for (let last: string | null = null; ;) {
    const part = partAfter(last)
    if (typeof part === 'string') {
      yield `${before}SERVER_ERROR ${part}\r\n`
      return end // clients wait for the terminator
    }
    const lines = part.items.map(([key, item]) => lineOf(key, item, lists)).filter(Boolean)
    yield before + lines.slice(0, leftCount).join('')
    leftCount -= lines.length
    if (part.last === null || leftCount <= 0) return end
    last = part.last
    before = ''
  }
}

/** Like `dump`, but fetches parts asynchronously, as they may come from other servers. */
function dumpOfAll(
  format: ListingFormat,
  lists: ItemLists,
  ofAllShards: NonNullable<ItemLists['ofAllShards']>,
): PartsOfReply {
  let part: ListedPart | string = { items: [], last: null }
  let isLast = false
  const lines = dump(format, lists, () => part)
  const prepare = (done: () => void) => {
    if (isLast) return done()
    const after = typeof part === 'string' ? null : part.last
    ofAllShards({ after, looksMax: PART_LOOKS, isLocal: true }, (next) => {
      part = next
      isLast = typeof next === 'string' || next.last === null
      done()
    })
  }
  return { next: () => lines.next(), prepare }
}

/** As in memcached, the line ends with a space and has no carriage return. */
function metadumpLine(key: string, item: ListedItem, lists: ItemLists): string {
  const { value, expiresAtMs, accessedS, casUnique, isFetched, flags } = item
  const exptime = expiresAtMs === 0 ? -1 : unixTime(expiresAtMs, lists)
  const fetch = isFetched ? 'yes' : 'no'
  const size = itemBytes(key.length, value.length)
  return `key=${uriEncoded(key)} exp=${exptime} la=${accessedS} cas=${casUnique} fetch=${fetch} cls=${CLASS} size=${size} flags=${flags} \n`
}

function mgdumpLine(key: string): string {
  const [word, ...mark] = keyWord(key)
  return `mg ${word}${mark.length > 0 ? ' b' : ''}\r\n`
}

/** @param limit The maximum number of items; 0 for no limit. */
export function cachedumpReply(
  classText: string,
  limit: string,
  lists: ItemLists,
): string | PartsOfReply {
  const [classId, most] = [canonicalUint32(classText), canonicalUint32(limit)]
  if (classId === null || most === null) return `${FORMAT_ERROR}\r\n`
  if (Number(classId) >= CLASSES_MAX) return 'CLIENT_ERROR Illegal slab id\r\n'
  const end = 'END\r\n'
  if (Number(classId) !== CLASS) return end
  const linesMax = Number(most) || Number.POSITIVE_INFINITY
  return listing({ start: '', lineOf: cachedumpLine, end, linesMax }, lists)
}

function cachedumpLine(key: string, { value, expiresAtMs }: ListedItem, lists: ItemLists): string {
  if (needsBase64(key)) return '' // the key cannot be printed in a line
  return `ITEM ${key} [${value.length} b; ${unixTime(expiresAtMs, lists)} s]\r\n`
}

/** In seconds; 0 stays 0. */
function unixTime(logMs: number, { logTimeAheadMs }: ItemLists): number {
  return logMs === 0 ? 0 : Math.floor((logMs - logTimeAheadMs) / 1000)
}

/** As in memcached, encodes everything except letters, digits and `-._~`. */
function uriEncoded(key: string): string {
  return key.replace(/[^\w.~-]/g, (char) => ESCAPES[char.charCodeAt(0)] as string)
}

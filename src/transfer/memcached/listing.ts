/** Reads the reply to `lru_crawler metadump`. It looks at other keys only as far as their prefixes. */
import { StoreError } from '../../client/errors.ts'
import { LF, SPACE } from '../../protocol/bytes.ts'
import { unescapeKey } from '../../protocol/escaped-key.ts'
import { type MemcachedLink, PassingError } from './link.ts'
import { shownReply } from './requests.ts'

export interface DumpedItem {
  /** A latin1 string. */
  readonly key: string
  /** Unix seconds by the server's clock, as is `accessedS`; -1 if the item does not expire. */
  readonly expiresS: number
  readonly accessedS: number
  readonly casUnique: string
  readonly bytes: number
}

const KEY = 'key='
const PERCENT = 0x25
const LOWER_K = 0x6b
const FIELDS = /^ exp=(-?\d+) la=(\d+) cas=(\d+) .*\bsize=(\d+)/

/**
 * memcached before 1.6.19 holds an item's lock while its socket is full, so `onItem` must not wait.
 * @throws unless the listing is complete.
 */
export async function listItems(
  link: MemcachedLink,
  prefixes: readonly string[],
  onItem: (item: DumpedItem) => void,
): Promise<void> {
  link.send(['lru_crawler metadump hash\r\n']) // `all` would skip busy items
  for (;;) {
    const lines = await link.lines()
    for (let start = 0, end = 0; start < lines.length; start = end + 1) {
      end = lines.indexOf(LF, start)
      if (lines[start] !== LOWER_K) {
        const line = lines.toString('latin1', start, end).trimEnd()
        if (line === 'END') return
        if (line !== 'OK') throw refusal(link, line)
      } else if (hasPrefix(lines, start + KEY.length, prefixes)) {
        onItem(parseItem(link, lines, start, end))
      }
    }
  }
}

function hasPrefix(line: Buffer, start: number, prefixes: readonly string[]): boolean {
  for (const prefix of prefixes) {
    let count = 0
    for (let at = start; count < prefix.length; count++) {
      const isEscaped = line[at] === PERCENT
      const byte = isEscaped ? 16 * digitAt(line, at + 1) + digitAt(line, at + 2) : line[at]
      if (byte !== prefix.charCodeAt(count) || line[at] === SPACE) break
      at += isEscaped ? 3 : 1
    }
    if (count === prefix.length) return true
  }
  return false
}

function digitAt(line: Buffer, at: number): number {
  const byte = line[at] as number
  return (byte & 0xf) + (byte >> 6) * 9
}

function parseItem(link: MemcachedLink, lines: Buffer, start: number, end: number): DumpedItem {
  const keyEnd = lines.indexOf(SPACE, start)
  const [, exp, la, casUnique, size] = FIELDS.exec(lines.toString('latin1', keyEnd, end)) ?? []
  if (casUnique === undefined) throw refusal(link, lines.toString('latin1', start, end))
  const key = unescapeKey(lines.toString('latin1', start + KEY.length, keyEnd))
  return { key, expiresS: Number(exp), accessedS: Number(la), casUnique, bytes: Number(size) }
}

function refusal(link: MemcachedLink, line: string): StoreError {
  if (/^(BUSY|ERROR locked|SERVER_ERROR)/.test(line)) {
    return new PassingError(
      `${link.name} cannot list its keys now: ${shownReply(line)}`,
      'notStored',
    )
  }
  const advice = 'it needs its LRU crawler, and must not run with -X'
  return new StoreError(
    'protocol',
    `${link.name} does not list its keys (${shownReply(line)}): ${advice}`,
  )
}

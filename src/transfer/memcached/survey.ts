/** The dry run: what memcached servers hold, and the `store serve` command that would replace one. */

import type { Io } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import { whyNoPrefixList } from '../../protocol/cluster/eviction-settings.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import { type KnownKey, recognizeKey } from '../../protocol/known-keys.ts'
import type { SampledItem } from '../../server/keystore/item-store.ts'
import { groupByPrefix } from '../../server/keystore/prefix-groups.ts'
import type { Peer, StatLines } from './peer.ts'

/** Keys that match no pattern are grouped by a sample of this size. */
const SAMPLE_ITEMS = 10_000
const KNOWN_PREFIXES_MAX = 1_000

export interface SurveyedPrefix {
  /** A latin1 string; empty for all other keys. */
  readonly prefix: string
  items: number
  bytes: number
  /** Absent if the keys match no pattern. The counts may then be estimates. */
  readonly known?: KnownKey
}

export interface MemcachedSurvey {
  readonly items: number
  readonly bytes: number
  /** The largest first. */
  readonly prefixes: readonly SurveyedPrefix[]
  /** The arguments of `store serve`, as latin1 strings. */
  readonly flags: readonly string[]
}

export async function survey({ random }: Io, sources: readonly Peer[]): Promise<MemcachedSurvey> {
  const known = new Map<string, SurveyedPrefix>()
  const sample: SampledItem[] = []
  let [items, bytes, otherCount] = [0, 0, 0]
  const settings: StatLines[] = []
  for (const source of sources) {
    settings.push(await source.stats('settings'))
    await source.list([''], ({ key, bytes: valueBytes }) => {
      items++
      bytes += valueBytes
      const match = recognizeKey(key)
      if (match && (known.has(match.prefix) || known.size < KNOWN_PREFIXES_MAX)) {
        const row = known.get(match.prefix) ?? {
          prefix: match.prefix,
          items: 0,
          bytes: 0,
          known: match,
        }
        known.set(match.prefix, row)
        row.items++
        row.bytes += valueBytes
        return
      }
      const at =
        ++otherCount <= SAMPLE_ITEMS ? sample.length : Math.floor(random.float() * otherCount)
      if (at < SAMPLE_ITEMS) sample[at] = { key, valueBytes, isKept: false, weight: 1 }
    })
  }
  const weight = otherCount / sample.length
  const others = groupByPrefix(sample).map(([prefix, members]) => ({
    prefix,
    items: Math.round(weight * members.length),
    bytes: Math.round(weight * members.reduce((sum, { valueBytes }) => sum + valueBytes, 0)),
  }))
  const rows = [...known.values(), ...others.filter((row) => row.items > 0)]
  return {
    items,
    bytes,
    prefixes: rows.sort((a, b) => b.bytes - a.bytes),
    flags: flagsFor(settings, [...known.values()]),
  }
}

/** One server gets the memory and the connections of all of them. */
function flagsFor(servers: readonly StatLines[], known: readonly SurveyedPrefix[]): string[] {
  const numbers = (name: string) => servers.map((settings) => Number(settings.get(name)))
  const total = (name: string) => numbers(name).reduce((sum, each) => sum + each, 0)
  const [first] = servers
  const [listen = 'NULL', socket = 'NULL'] = [first?.get('inter'), first?.get('domain_socket')]
  const flags = socket === 'NULL' ? ['-p', `${first?.get('tcpport')}`] : ['-s', socket]
  if (socket === 'NULL' && servers.length === 1)
    flags.push('-l', listen === 'NULL' ? '0.0.0.0' : listen)
  flags.push('-m', `${Math.ceil(total('maxbytes') / MIB)}`)
  if (total('maxconns') > 1_024) flags.push('-c', `${total('maxconns')}`)
  const itemBytes = Math.max(...numbers('item_size_max'))
  if (itemBytes !== MIB) flags.push('-I', `${Math.min(itemBytes, 16 * MIB)}`)
  if (first?.get('evictions') === 'off') return [...flags, '-M']
  const prefixesOf = (areLocks: boolean) =>
    known
      .filter((row) => (row.known?.use === 'sessionLock') === areLocks)
      .map(({ prefix }) => prefix)
  // In a flag, a comma or a space would separate two prefixes.
  const keep = [
    ...new Set(prefixesOf(false).map((prefix) => prefix.replace(/[,\s].*/s, ''))),
  ].sort()
  if (whyNoPrefixList(keep.map(escapeKey)) !== null) return [...flags, '-M']
  // A session's lock exists only during a request, so the listing may have none.
  const except = new Set([
    ...prefixesOf(true),
    ...keep.map((prefix) => `${prefix}lock.`).filter(isSessionLock),
  ])
  if (keep.length > 0) flags.push('--keep', ...keep)
  if (except.size > 0) flags.push('--except', ...except)
  return [...flags, '--cache-mode', '--volatile-cache']
}

function isSessionLock(prefix: string): boolean {
  return recognizeKey(`${prefix}${'a1'.repeat(13)}`)?.use === 'sessionLock'
}

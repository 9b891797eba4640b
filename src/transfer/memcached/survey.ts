/** The dry run: what memcached servers hold, and how they are set up. */

import type { Io } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import { type KnownKey, recognizeKey } from '../../protocol/known-keys.ts'
import { type LogoutIndex, logoutIndexOf } from '../../protocol/logout-indexes.ts'
import type { StatLines } from '../../protocol/memcached/stat-lines.ts'
import { mustSurvive } from '../../protocol/possible-sessions.ts'
import type { SampledItem } from '../../server/keystore/item-store.ts'
import { groupByPrefix } from '../../server/keystore/prefix-groups.ts'
import type { DumpedItem } from './listing.ts'
import type { Peer } from './peer.ts'

/** Keys that match no pattern are grouped by a sample of this size. */
const SAMPLE_ITEMS = 10_000
const KNOWN_PREFIXES_MAX = 1_000

export interface SurveyedPrefix {
  /** A latin1 string; empty for all other keys. */
  readonly prefix: string
  items: number
  bytes: number
  itemsWithoutExpiry: number
  /** Absent if the keys match no pattern. The counts may then be estimates. */
  readonly known?: KnownKey
  /** Whether the keys match no pattern, but may be sessions. */
  readonly mayBeSessions: boolean
}

export interface MemcachedSurvey {
  readonly items: number
  readonly bytes: number
  /** The largest first. */
  readonly prefixes: readonly SurveyedPrefix[]
  /** Those of the listed sessions, whether or not they have keys. */
  readonly logoutIndexes: readonly LogoutIndex[]
  readonly limitBytes: number
  /** How many items the servers have evicted since they started; null if they run with `-M`. */
  readonly evictionCount: number | null
  /** The arguments of `raftcached serve` for the address and the limits, as latin1 strings. */
  readonly flags: readonly string[]
}

/** A uniform sample of keys that match no pattern. */
class Reservoir {
  readonly #sample: (SampledItem & { readonly expires: boolean })[] = []
  #count = 0

  add({ key, bytes, expiresS }: DumpedItem, random: Io['random']): void {
    const at =
      ++this.#count <= SAMPLE_ITEMS ? this.#sample.length : Math.floor(random.float() * this.#count)
    if (at >= SAMPLE_ITEMS) return
    this.#sample[at] = {
      key,
      valueBytes: bytes,
      isKept: false,
      weight: 1,
      expires: expiresS !== -1,
    }
  }

  /** @param shared A prefix that all keys have. */
  rows(shared: string, mayBeSessions: boolean): SurveyedPrefix[] {
    const scaled = (value: number): number =>
      Math.round((value * this.#count) / this.#sample.length)
    const groups = groupByPrefix(this.#sample).filter(([, members]) => members.length > 0)
    return groups.map(([prefix, members]) => ({
      prefix: prefix.length > shared.length ? prefix : shared,
      items: scaled(members.length),
      bytes: scaled(members.reduce((sum, { valueBytes }) => sum + valueBytes, 0)),
      itemsWithoutExpiry: scaled(members.filter(({ expires }) => !expires).length),
      mayBeSessions,
    }))
  }
}

/** @param configured Prefixes whose keys share no row with others, as latin1 strings. */
export async function survey(
  { random }: Io,
  sources: readonly Peer[],
  configured: readonly string[] = [],
): Promise<MemcachedSurvey> {
  const rowsOfKnown = new Map<string, SurveyedPrefix>()
  const indexes = new Map<string, LogoutIndex>()
  // Possible sessions have a sample of their own, or many pages would hide a few of them.
  const samples = [...configured, '']
    .sort((a, b) => b.length - a.length)
    .map((prefix) => ({ prefix, sessions: new Reservoir(), others: new Reservoir() }))
  let [items, bytes, evictionCount] = [0, 0, 0]
  const add = (item: DumpedItem): void => {
    items++
    bytes += item.bytes
    const index = logoutIndexOf(item.key)
    if (index && indexes.size < KNOWN_PREFIXES_MAX) indexes.set(index.prefix, index)
    const known = recognizeKey(item.key)
    if (!known || (!rowsOfKnown.has(known.prefix) && rowsOfKnown.size >= KNOWN_PREFIXES_MAX)) {
      const sample = samples.find(({ prefix }) => item.key.startsWith(prefix))
      return sample?.[mustSurvive(item.key) ? 'sessions' : 'others'].add(item, random)
    }
    const { prefix } = known
    const row = rowsOfKnown.get(prefix) ?? {
      prefix,
      items: 0,
      bytes: 0,
      itemsWithoutExpiry: 0,
      known,
      mayBeSessions: false,
    }
    rowsOfKnown.set(prefix, row)
    row.items++
    row.bytes += item.bytes
    if (item.expiresS === -1) row.itemsWithoutExpiry++
  }
  const settings: StatLines[] = []
  for (const source of sources) {
    settings.push(await source.stats('settings'))
    evictionCount += (await source.facts()).evictionCount
    await source.list([''], add)
  }
  const rows = samples.flatMap(({ prefix, sessions, others }) => [
    ...sessions.rows(prefix, true),
    ...others.rows(prefix, false),
  ])
  return {
    items,
    bytes,
    prefixes: [...rowsOfKnown.values(), ...rows].sort((a, b) => b.bytes - a.bytes),
    logoutIndexes: [...indexes.values()],
    limitBytes: settings.reduce((sum, each) => sum + Number(each.get('maxbytes')), 0),
    evictionCount: settings[0]?.get('evictions') === 'off' ? null : evictionCount,
    flags: flagsFor(settings),
  }
}

/** One server gets the memory and the connections of all of them. */
function flagsFor(servers: readonly StatLines[]): string[] {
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
  return flags
}

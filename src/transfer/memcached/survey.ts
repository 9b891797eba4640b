/**
 * The dry run: what memcached servers hold, and how they are set up.
 *
 * Possible sessions need further listings. A sample of their keys and values suggests forms, and the next
 * listing sorts all keys by those forms. No possible session is thus left out, however rare its kind is.
 */
import type { Io } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import type { StatLines } from '../../protocol/memcached/stat-lines.ts'
import type { KeyForm } from '../../protocol/programs/key-forms.ts'
import { shapesOf } from '../../protocol/programs/key-shapes.ts'
import type { LogoutIndex } from '../../protocol/programs/logout-indexes.ts'
import { type RecognizedSession, recognizeSession } from '../../protocol/programs/session-values.ts'
import {
  type FormCandidate,
  KeyGroups,
  type SampledKey,
  type SurveyedPrefix,
} from './key-groups.ts'
import type { Peer } from './peer.ts'

const LISTINGS_MAX = 3
/** For each listing: how many shapes of keys are probed, and by how many values each. */
const PROBED = { shapeCount: 200, valueCount: 10 } as const
/** How many forms of unknown software each listing adds. Beyond that, keys are grouped by prefix. */
const UNKNOWN_FORMS_MAX = 16
/** Of the values of one shape or form, no more than about this much is read. */
const READ_BYTES_MAX = 4 * MIB
const BATCH_KEYS = 100

export interface MemcachedSurvey {
  readonly items: number
  readonly bytes: number
  /** The largest first. */
  readonly prefixes: readonly SurveyedPrefix[]
  /** Those of the listed sessions, whether or not they have keys. */
  readonly logoutIndexes: readonly LogoutIndex[]
  readonly limitBytes: number
  /** How long a listing of all keys took. */
  readonly listingMs?: number
  /** How many items the servers have evicted since they started; null if they run with `-M`. */
  readonly evictionCount: number | null
  /** The arguments of `raftcached serve` for the address and the limits, as latin1 strings. */
  readonly flags: readonly string[]
}

/**
 * @param configured Prefixes whose keys share no row with others, as latin1 strings.
 * @param keptForms Likewise.
 */
export async function survey(
  { clock, random }: Io,
  sources: readonly Peer[],
  configured: readonly string[] = [],
  keptForms: readonly KeyForm[] = [],
): Promise<MemcachedSurvey> {
  const settings: StatLines[] = []
  let evictionCount = 0
  for (const source of sources) {
    settings.push(await source.stats('settings'))
    evictionCount += (await source.facts()).evictionCount
  }
  const list = async (candidates: FormCandidate[]): Promise<KeyGroups> => {
    const groups = new KeyGroups(random, configured, candidates)
    for (const [at, source] of sources.entries())
      await source.list([''], (item) => groups.add(item, at))
    return groups
  }
  const kept = keptForms.map((form) => ({ form, isExclusive: true }))
  const startMs = clock.monotonicMs()
  let groups = await list([])
  const listingMs = clock.monotonicMs() - startMs
  for (let count = 1; count < LISTINGS_MAX; count++) {
    const earlier = groups.forms.map(({ candidate }) => candidate)
    const found = await findCandidates(sources, groups.formlessSessions)
    const candidates = inOrder([...earlier, ...found, ...kept])
    if (candidates.length === earlier.length) break
    groups = await list(candidates)
  }
  const rows = groups.prefixRows
  for (const group of groups.forms.filter(({ counts }) => counts.items > 0)) {
    const sessions = await recognizeValues(sources, group.sample)
    rows.push(group.row(sessions.map((each) => each?.software ?? null)))
  }
  return {
    items: groups.totals.items,
    bytes: groups.totals.bytes,
    prefixes: rows.sort((a, b) => b.bytes - a.bytes),
    logoutIndexes: [...groups.logoutIndexes.values()],
    limitBytes: settings.reduce((sum, each) => sum + Number(each.get('maxbytes')), 0),
    listingMs,
    evictionCount: settings[0]?.get('evictions') === 'off' ? null : evictionCount,
    flags: flagsFor(settings),
  }
}

async function findCandidates(
  sources: readonly Peer[],
  sample: readonly SampledKey[],
): Promise<FormCandidate[]> {
  const recognized: FormCandidate[] = []
  const unknown: FormCandidate[] = []
  const shapes = shapesOf(sample)
  for (const shape of shapes.slice(0, PROBED.shapeCount)) {
    const sessions = await recognizeValues(sources, shape.members.slice(0, PROBED.valueCount))
    for (const session of sessions) {
      const form = session && (session.form ?? shape.form)
      if (form) recognized.push({ form, software: session.software, isExclusive: true })
    }
    // Many shapes of a single key differ by a number, and are better shown by their common prefix.
    const isWorthARow = shapes.length <= UNKNOWN_FORMS_MAX || shape.members.length > 1
    if (shape.form && isWorthARow) unknown.push({ form: shape.form, isExclusive: false })
  }
  return [...recognized, ...unknown.slice(0, UNKNOWN_FORMS_MAX)]
}

/** Removes repetitions. The exclusive forms come first, and then the longer prefixes. */
function inOrder(candidates: readonly FormCandidate[]): FormCandidate[] {
  const sorted = candidates.toSorted(
    (a, b) =>
      Number(b.isExclusive) - Number(a.isExclusive) || b.form.prefix.length - a.form.prefix.length,
  )
  const texts = sorted.map(({ form }) => form.text)
  return sorted.filter(({ form }, at) => texts.indexOf(form.text) === at)
}

/** @returns an element for each value that was read, which is null unless the value is a session. */
async function recognizeValues(
  sources: readonly Peer[],
  sample: readonly SampledKey[],
): Promise<(RecognizedSession | null)[]> {
  let bytes = 0
  const read = sample.filter(({ valueBytes }) => {
    bytes += valueBytes
    return bytes - valueBytes < READ_BYTES_MAX
  })
  const results: (RecognizedSession | null)[] = []
  for (const [at, source] of sources.entries()) {
    // A listing can name a key twice.
    const keys = [...new Set(read.filter((each) => each.source === at).map(({ key }) => key))]
    while (keys.length > 0) {
      const batch = keys.splice(0, BATCH_KEYS)
      const answers = await source.ask(batch.map((key) => ({ kind: 'fetch', key })))
      for (const [position, { value }] of answers.entries())
        if (value) results.push(recognizeSession(batch[position] as string, value))
    }
  }
  return results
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

/** Counts and measures the items of a copy. It writes nothing. */

import type { Io } from '../../io/io.ts'
import { assertKeysFit } from './key-limit.ts'
import type { DumpedItem } from './listing.ts'
import { SLACK_S } from './pass.ts'
import type { Peer } from './peer.ts'
import type { ItemAnswer } from './requests.ts'
import { listedPrefixesOf, type Selection } from './selection.ts'
import {
  memcachedItemBytes,
  planSlabs,
  type SizedItem,
  type SlabLayout,
  type SlabPlan,
} from './slabs.ts'
import type { CopyState } from './state.ts'

export const KEYS_AT_ONCE = 1_000
const PROBED_KEYS = 100
/** The application may have deleted fewer copies than this, even if they are all. */
export const DELETED_MAX = 10
/** Some copies may be newer than a flush. */
const LOST_SHARE = 3 / 4

export function listSelected(
  peer: Peer,
  selection: Selection,
  onItem: (item: DumpedItem) => void,
): Promise<void> {
  return peer.list(
    listedPrefixesOf(selection),
    (item) => selection.includes(item.key) && onItem(item),
  )
}

/** Decides which optional items stay behind, so that they evict no kept item from memcached. */
export async function planExport(
  io: Io,
  source: Peer,
  selection: Selection,
  layout: SlabLayout,
): Promise<SlabPlan> {
  const listed: { key: string; accessedS: number }[] = []
  await listSelected(source, selection, ({ key, accessedS }) =>
    assertKeysFit(io.process, listed.push({ key, accessedS })),
  )
  const keys = listed.sort((a, b) => b.accessedS - a.accessedS).map(({ key }) => key)
  const required: SizedItem[] = []
  const optional: SizedItem[] = []
  await inspectAll(source, keys, (key, { valueBytes, flags = 0 }) => {
    const items = selection.isOptional?.(key) ? optional : required
    if (valueBytes !== undefined)
      items.push({ key, bytes: memcachedItemBytes(key, valueBytes, flags) })
  })
  return planSlabs(layout, required, optional)
}

/** The keys whose copies the target should have. */
export function copiedKeys({ records }: CopyState, wallMs: number): string[] {
  const soonS = wallMs / 1000 + SLACK_S
  const keys: string[] = []
  for (const [key, { status, expiresS }] of records) {
    if (status === 'copied' && (expiresS === -1 || expiresS > soonS)) keys.push(key)
  }
  return keys
}

export async function missingAmong(target: Peer, keys: readonly string[]): Promise<string[]> {
  const missing: string[] = []
  await inspectAll(target, keys, (key, { status }) => status === 'missing' && missing.push(key))
  return missing
}

/** Whether the target has lost nearly all of these copies, judged by a sample. */
export async function hasLostMost(target: Peer, keys: readonly string[]): Promise<boolean> {
  const stride = Math.ceil(keys.length / PROBED_KEYS)
  const sample = keys.filter((_, at) => at % stride === 0)
  return (await missingAmong(target, sample)).length > LOST_SHARE * sample.length
}

async function inspectAll(
  peer: Peer,
  keys: readonly string[],
  onAnswer: (key: string, answer: ItemAnswer) => void,
): Promise<void> {
  for (let first = 0; first < keys.length; first += KEYS_AT_ONCE) {
    const batch = keys.slice(first, first + KEYS_AT_ONCE)
    const answers = await peer.ask(batch.map((key) => ({ kind: 'inspect', key })))
    for (const [at, key] of batch.entries()) onAnswer(key, answers[at] as ItemAnswer)
  }
}

/** What follows from an operator's change of the eviction lists, by an option or by a command. Pure. */
import {
  areSameLists,
  type EvictionLists,
  type EvictionSettings,
  hasKeptEntry,
  NO_EVICTION,
  withLists,
} from './eviction-settings.ts'
import { decidedAfter } from './known-sessions.ts'
import type { SettingValues } from './settings.ts'
import { SINCE } from './versions.ts'

interface ListSettings extends SettingValues {
  readonly eviction?: EvictionSettings
  readonly protocol?: number
}

/**
 * The first kept entry of a store that evicts turns cache mode on, because a flush would otherwise remove the
 * kept keys. No later change does: an absent `cacheMode` may be the operator's choice.
 * @param mayEnterCacheMode False if the operator has declined cache mode.
 */
export function withChosenLists<T extends ListSettings>(
  stored: T,
  lists: Partial<EvictionLists>,
  unixMs: number,
  mayEnterCacheMode: boolean,
): T {
  const current = stored.eviction ?? NO_EVICTION
  const isRecorded = (stored.protocol ?? 0) >= SINCE.knownSessions
  const decided = isRecorded ? decidedAfter(current, lists.keep ?? current.keep) : current.decided
  const eviction = withLists(current, { ...lists, decided }, unixMs)
  if (areSameLists(eviction, current)) return stored
  const isFirstEntry = !hasKeptEntry(current) && hasKeptEntry(eviction)
  return { ...stored, eviction, ...(isFirstEntry && mayEnterCacheMode && { cacheMode: 'on' }) }
}

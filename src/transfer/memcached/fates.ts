/** Decides which groups of a survey are kept, copied or left behind, under given lists. Pure. */
import {
  coversPrefix,
  type EvictionLists,
  namedCacheOf,
} from '../../protocol/cluster/eviction-settings.ts'
import { KeyForm } from '../../protocol/programs/key-forms.ts'
import { needsKeeping } from '../../protocol/programs/known-keys.ts'
import { EvictionRule } from '../../server/keystore/evictable.ts'
import type { SurveyedPrefix } from './key-groups.ts'

/** `keep`: copied and kept. `copy`: copied, and evictable. `cache`: not copied. */
export type Fate = 'keep' | 'copy' | 'cache'

/** What the operator says about a group of possible sessions. */
export type GroupVerdict = 'sessions' | 'cache' | 'both' | 'unsure'

export interface JudgedRow extends SurveyedPrefix {
  readonly fate: Fate
  /** Given or presumed. Absent if the lists decide on these keys. */
  readonly verdict?: GroupVerdict | undefined
}

/**
 * The guess of a running server knows no verdicts, so it saves all possible sessions or none.
 * @param isGuessWanted Whether the operator has asked for that guess, apart from any verdict.
 */
export function judge(
  surveyed: readonly SurveyedPrefix[],
  lists: EvictionLists,
  verdicts: ReadonlyMap<SurveyedPrefix, GroupVerdict>,
  isGuessWanted: boolean,
): JudgedRow[] {
  const guesses =
    isGuessWanted ||
    [...verdicts].some(([row, verdict]) => verdict !== 'cache' && fateOf(row, lists) === 'copy')
  return surveyed.map((row) => {
    const fate = fateOf(row, lists)
    const verdict = verdicts.get(row)
    if (fate !== 'copy') return { ...row, fate, verdict }
    if (guesses) return { ...row, fate, verdict: verdict ?? (isGuessWanted ? 'unsure' : 'cache') }
    return { ...row, fate: 'cache', verdict: 'cache', mayBeSessions: row.mayBeSessions && !verdict }
  })
}

export function isKept(prefix: string, lists: EvictionLists): boolean {
  return !new EvictionRule(lists).allowsKey(prefix)
}

export function fateOf(row: SurveyedPrefix, lists: EvictionLists): Fate {
  const { prefix, form, known, mayBeSessions } = row
  if (known?.use === 'sessionLock') return 'cache'
  if (isKept(KeyForm.parse(form ?? '')?.example ?? prefix, lists)) return 'keep'
  const isValuable = known ? needsKeeping(known) : mayBeSessions
  return isValuable && !coversPrefix(namedCacheOf(lists), prefix) ? 'copy' : 'cache'
}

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

/** The verdict on the groups that have none. `byEvidence` is `cache` once some sessions are known. */
export type Presumption = 'byEvidence' | 'unsure' | 'cache'

export interface JudgedRow extends SurveyedPrefix {
  readonly fate: Fate
  /** Given or presumed. Absent if the patterns or the lists decide on these keys. */
  readonly verdict?: GroupVerdict | undefined
}

export function judge(
  surveyed: readonly SurveyedPrefix[],
  lists: EvictionLists,
  verdicts: ReadonlyMap<SurveyedPrefix, GroupVerdict>,
  presumption: Presumption,
  knowsSessions: boolean,
): JudgedRow[] {
  const presumedFor = ({ isNamedSessions, partlyOf }: SurveyedPrefix): GroupVerdict => {
    if (presumption !== 'byEvidence') return presumption
    return knowsSessions && !isNamedSessions && !partlyOf ? 'cache' : 'unsure'
  }
  const rows = surveyed.map((row) => {
    const fate = fateOf(row, lists)
    const isOpen = fate === 'copy' && !row.known
    return { ...row, fate, verdict: verdicts.get(row) ?? (isOpen ? presumedFor(row) : undefined) }
  })
  // The guess of a running server knows no verdicts, so it saves all possible sessions or none.
  const needsGuess = rows.some(({ fate, verdict }) => fate === 'copy' && verdict !== 'cache')
  if (needsGuess && presumption !== 'cache') return rows
  return rows.map((row, at) => {
    if (row.fate !== 'copy' || row.verdict !== 'cache') return row
    return { ...row, fate: 'cache', mayBeSessions: !verdicts.has(surveyed[at] as SurveyedPrefix) }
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

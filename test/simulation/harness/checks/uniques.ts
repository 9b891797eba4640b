/** The rules for the CAS uniques of a server with a volatile cache, which hold across all keys. */
import { isExplicit, isVolatile } from '../linearizability/model.ts'
import type { HistoryEntry } from '../linearizability/search.ts'
import { fail } from './invariants.ts'

/** @param isRolledBack Whether the log was replaced by an older log between these times. */
export function checkUniques(
  history: readonly HistoryEntry[],
  isRolledBack: (fromMs: number, toMs: number) => boolean,
): void {
  const uses = new Map<string, { readonly value: string; readonly endMs: number }>()
  let highest = { unique: 0, endMs: 0 }
  for (const { operation, reply, startMs, endMs } of history) {
    if (!reply?.unique || isExplicit(reply.unique)) continue
    const { unique } = reply
    const isStore = operation.kind === 'ms' && operation.mode !== 'A' && operation.mode !== 'P'
    const value = isStore ? operation.value : reply.value
    // An emptied item keeps its CAS unique.
    if (!value) continue
    const last = uses.get(unique)
    if (last && last.value !== value && !isRolledBack(last.endMs, startMs))
      fail('no CAS unique is used twice', unique)
    uses.set(unique, { value, endMs })
    if (!isStore || !isVolatile(unique)) continue
    if (Number(unique) > highest.unique) highest = { unique: Number(unique), endMs }
    else if (startMs > highest.endMs) fail('volatile CAS uniques increase', unique)
  }
}

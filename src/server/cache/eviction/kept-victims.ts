/**
 * Chooses the kept items that last-resort.ts evicts, from samples in hash order. Kept items have no
 * ranking table. Each record holds its own use, so a change of the settings forgets nothing.
 */
import { HASHES } from '../../../protocol/cluster/hash-ranges.ts'
import { hashOf } from '../../../protocol/key-hash.ts'
import type { AppliedState } from '../../keystore/applied-state.ts'
import { type EvictionCandidate, type ItemUse, leastUsed } from '../../keystore/item-use.ts'
import { hashSteps } from '../../keystore/use-tracker.ts'
import type { UnappliedKeys } from '../../requests/unapplied.ts'
import { type ChosenVictim, type Reclaimer, victimOf } from './reclaimer.ts'

/** The least used sixteenth of each sample is evicted. */
const SAMPLE_SIZE = { least: 256, most: 8_192 } as const
const VICTIM_SHARE = 1 / 16
/** A sample whose mean size is below this share of the true mean has missed the large items, and grows. */
const MEAN_SIZE_SHARE = 3 / 4

export interface KeptVictimsOptions {
  readonly state: AppliedState
  readonly unapplied: UnappliedKeys
  readonly reclaimer: Reclaimer
}

export class KeptVictims {
  readonly #options: KeptVictimsOptions
  /** The next victims, and the hash at which the next sample begins. */
  #candidates: EvictionCandidate[] = []
  #nextHash = 0

  constructor(options: KeptVictimsOptions) {
    this.#options = options
  }

  /** The use of the item that would go next; null if there is none. */
  nextUse(): ItemUse | null {
    if (this.#candidates.length === 0) this.#candidates = this.#sample(() => true)
    return this.#candidates[0]?.use ?? null
  }

  /** The least used kept items that together have `wantedBytes`, or all that can be evicted. */
  choose(wantedBytes: number, sparedKey: string | null): ChosenVictim[] {
    if (wantedBytes <= 0) return []
    const { unapplied, state } = this.#options
    const victims: ChosenVictim[] = []
    const taken = new Set(sparedKey === null ? [] : [hashOf(sparedKey)])
    const isEligible = ({ hash }: EvictionCandidate): boolean =>
      !taken.has(hash) && !this.#options.reclaimer.isChosen(hash)
    for (let bytes = 0; bytes < wantedBytes;) {
      if (this.#candidates.length === 0) this.#candidates = this.#sample(isEligible)
      const candidate = this.#candidates.shift()
      if (!candidate) break
      const isIdle = isEligible(candidate) && !unapplied.hasAny([candidate.hash])
      const found = isIdle ? state.machine.items.findKept(candidate) : null
      if (found || !isIdle) taken.add(candidate.hash)
      if (!found) continue
      const victim = victimOf(candidate.hash, found)
      victims.push(victim)
      bytes += victim.bytes
    }
    return victims
  }

  #sample(isEligible: (candidate: EvictionCandidate) => boolean): EvictionCandidate[] {
    const { items } = this.#options.state.machine
    const meanBytes = items.keptBytes / (items.count - (items.evictable?.count ?? 0))
    const sample: EvictionCandidate[] = []
    let bytes = 0
    for (const range of hashSteps(items.indexedCount, SAMPLE_SIZE.least, this.#nextHash)) {
      for (const candidate of items.keptIn(range).filter(isEligible)) {
        sample.push(candidate)
        bytes += candidate.bytes
      }
      this.#nextHash = (range[1] + 1) % HASHES
      const isTypical = bytes >= MEAN_SIZE_SHARE * meanBytes * sample.length
      if (sample.length >= (isTypical ? SAMPLE_SIZE.least : SAMPLE_SIZE.most)) break
    }
    return leastUsed(sample, VICTIM_SHARE)
  }
}

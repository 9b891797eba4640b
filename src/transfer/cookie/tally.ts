/** Counts the keys that a proposed entry matches. Pure. */
import type { KeyForm } from '../../protocol/programs/key-forms.ts'
import { FOREIGN_SHARE_MAX } from '../memcached/key-groups.ts'

export interface DerivedEntry {
  readonly prefix: string
  /** Present if the entry is this form, instead of the prefix. */
  readonly form?: string
  /** How many keys the entry matches, and how many of those do not look like the session's key. */
  readonly count: number
  readonly foreignCount: number
  /** Whether those are more than chance explains. */
  readonly isShared: boolean
  /** How many keys that look like the session's key the entry misses. */
  readonly missedCount: number
  /** Whether the entry has a number that may differ for other users. */
  readonly mayMissOthers: boolean
}

/** Keys with one prefix, length and alphabet. An entry matches all of them or none, so one stands for all. */
export interface KeyGroup {
  readonly key: string
  /** 0 for a key that does not exist, but that a later user may get. */
  count: number
  /** Present if the keys do not have the session's own prefix. */
  readonly otherPrefix?: string
}

export class Tally {
  readonly prefix: string
  readonly form: KeyForm | null
  similarCount = 0
  foreignCount = 0

  constructor(prefix: string, form: KeyForm | null = null) {
    this.prefix = prefix
    this.form = form
  }

  get isShared(): boolean {
    return this.foreignCount > FOREIGN_SHARE_MAX * this.similarCount
  }

  matches(key: string): boolean {
    return this.form ? this.form.matches(key) : key.startsWith(this.prefix)
  }

  add(key: string, isSimilar: boolean, count = 1): void {
    if (this.matches(key)) this[isSimilar ? 'similarCount' : 'foreignCount'] += count
  }

  entry(missedCount: number, mayMissOthers: boolean): DerivedEntry {
    const { prefix, form, similarCount, foreignCount, isShared } = this
    const counts = { count: similarCount + foreignCount, foreignCount, isShared }
    return { prefix, ...(form && { form: form.text }), ...counts, missedCount, mayMissOthers }
  }
}

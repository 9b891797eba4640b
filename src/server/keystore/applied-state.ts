/** Holds a replica's items. Its parts keep this holder, because a snapshot replaces the state machine. */
import type { ItemStore } from './item-store.ts'
import type { StateMachine } from './state-machine.ts'

export class AppliedState {
  machine: StateMachine
  /** The items of a volatile cache, if there is one. */
  volatileItems: ItemStore | null = null
  /** Whether that cache leaves possible sessions to the log. */
  persistsSessions = false

  constructor(machine: StateMachine) {
    this.machine = machine
  }

  /** Whether the next start removes every evictable item. */
  get isAllCacheVolatile(): boolean {
    return this.volatileItems !== null && !this.persistsSessions
  }

  get stores(): readonly ItemStore[] {
    const { items } = this.machine
    return this.volatileItems ? [items, this.volatileItems] : [items]
  }
}

/**
 * Moves items from a volatile cache to the log, with their flags, expiry and CAS unique.
 *
 * An item leaves the cache when its `load` is proposed, and reads find it here until that is applied.
 * Nothing evicts, flushes or expires an item in transit, because its `load` would bring it back.
 */
import { loadLine } from '../../../protocol/commands/migration-lines.ts'
import { violated } from '../../../protocol/invariant.ts'
import { hashOf } from '../../../protocol/key-hash.ts'
import { isExpired } from '../../keystore/expiry.ts'
import { StateMachine } from '../../keystore/state-machine.ts'
import type { Parts } from '../../replica/parts.ts'

type TransitParts = Pick<Parts, 'raft' | 'machine' | 'unapplied'>

export class Transit {
  /** Its time stands still. */
  readonly machine = new StateMachine()
  readonly #parts: TransitParts
  readonly #cache: StateMachine
  readonly #propose: (line: Buffer) => boolean

  constructor(parts: TransitParts, cache: StateMachine, propose: (line: Buffer) => boolean) {
    this.#parts = parts
    this.#cache = cache
    this.#propose = propose
    parts.machine.onLoaded = (key) => this.#arrived(key)
  }

  get isEmpty(): boolean {
    return this.machine.items.count === 0
  }

  /** The state machine, if the key's item is in transit; otherwise null. */
  machineFor(key: string): StateMachine | null {
    return !this.isEmpty && this.machine.find(key) ? this.machine : null
  }

  /** Proposes the key's volatile item, if there is one. @returns false if that has to wait. */
  move(key: string): boolean {
    const { raft, machine: logged, unapplied } = this.#parts
    const { items } = this.#cache
    const item = items.look(key)
    if (!item) return true
    // The item would follow a flush in the log, and so survive it.
    if (unapplied.hasAnyFlush) return false
    const timeMs = Math.max(Math.ceil(raft.logTimeMs), this.#cache.timeMs)
    if (!isExpired(item.expiresAtMs, timeMs)) {
      if (isExpired(logged.flushAtMs, timeMs)) return false
      const leftMs = item.expiresAtMs === 0 ? 0 : item.expiresAtMs - timeMs
      if (!this.#propose(loadLine({ ...item, key, leftMs, flush: logged.flushes.done })))
        return false
      const hash = hashOf(key)
      this.machine.items.set(key, item)
      this.machine.items.uses.aheadS = items.uses.aheadS
      this.machine.items.uses.set(hash, items.uses.get(hash))
    }
    items.delete(key)
    return true
  }

  #arrived(key: string): void {
    const { items } = this.machine
    const hash = hashOf(key)
    if (this.#cache.find(key)) violated('a key is in two state machines', { hash })
    this.#parts.machine.items.uses.set(hash, items.uses.get(hash))
    items.delete(key)
  }
}

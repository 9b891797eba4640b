/**
 * Keeps the calls of one client on one key in the order in which they were made. Pure.
 *
 * The calls on a key form a line of groups, and only the first group runs. Consecutive reads share
 * a group, and so do consecutive writes, so a busy key is still pipelined. Within a group, each call
 * knows its predecessor, and caller.ts keeps it from overtaking that call. An `update` is a group of
 * its own. A flush affects every key, so all calls also stand in one common line, in which only a
 * flush makes them wait.
 *
 * A call waits only for earlier calls, so lines cannot deadlock. The exception is a call that the
 * callback of an `update` makes: the update waits for it, so it must not wait for an update.
 */
import { hashOf } from '../protocol/key-hash.ts'
import type { LibraryRequest } from './requests.ts'

export type KeyAccess = 'read' | 'write' | 'exclusive'

/** The common line. No key is empty. */
const ALL_KEYS = ''

const BUCKETS = 4_096

interface Group {
  readonly key: string
  readonly access: KeyAccess
  size: number
  /** The turns that wait for it to run; null once it runs. */
  blocked: KeyTurn[] | null
  /** Its newest turn that has a single key. */
  last: KeyTurn | null
  /** Its neighbours in its line. */
  previous: Group | null
  next: Group | null
  /** The last group of another line in the same bucket of `Lines`. */
  sibling: Group | null
}

const NO_GROUPS: readonly Group[] = []

export interface TurnHolder {
  /** Called when a turn that it may be waiting for has ended. */
  onTurn(): void
}

/** A call's place in the lines of its keys. */
export class KeyTurn {
  /** The request that is being sent in this turn. */
  holder: TurnHolder | null = null
  /** Its neighbours in its key's group. */
  previous: KeyTurn | null = null
  next: KeyTurn | null = null
  /** How many of its groups do not run yet. */
  blockedCount = 0
  /** Whether it reads several keys, and has had to wait for an update. */
  isHeld = false
  groups: readonly Group[] = NO_GROUPS
}

export interface Updates {
  /** Whether the code that runs now belongs to the callback of an update. */
  readonly isInCallback: boolean
  has(key: string): boolean
}

export class KeyOrder {
  readonly #updates: Updates
  readonly #lines = new Lines()
  /** By key, the number of multi-key reads in its line that wait for an update. */
  readonly #heldCounts = new Map<string, number>()
  /** The turns to notify. A loop does that, because each notification may end another turn. */
  readonly #due: KeyTurn[] = []
  #isNotifying = false

  constructor(updates: Updates) {
    this.#updates = updates
  }

  /** Takes the turn of a call that is a single request. */
  enter({ verb, key, keys, isRead, isLocal, isUnordered }: LibraryRequest): KeyTurn {
    if (isLocal || isUnordered) return new KeyTurn()
    if (verb === 'flushAll') return this.enterAll()
    return keys ? this.#enterMany(keys) : this.enterKey(key, isRead ? 'read' : 'write')
  }

  enterKey(key: string, access: KeyAccess): KeyTurn {
    const turn = new KeyTurn()
    if (this.#updates.isInCallback && this.#waitsForUpdate(key)) return turn
    const group = this.#join(turn, key, access)
    turn.groups = [this.#join(turn, ALL_KEYS, 'read'), group]
    turn.previous = group.last
    if (group.last) group.last.next = turn
    group.last = turn
    return turn
  }

  enterAll(): KeyTurn {
    const turn = new KeyTurn()
    if (!this.#updates.isInCallback) turn.groups = [this.#join(turn, ALL_KEYS, 'exclusive')]
    return turn
  }

  #enterMany(keys: readonly string[]): KeyTurn {
    const turn = new KeyTurn()
    const waitsForUpdate = keys.some((key) => this.#waitsForUpdate(key))
    if (waitsForUpdate && this.#updates.isInCallback) return turn
    turn.groups = [ALL_KEYS, ...keys].map((key) => this.#join(turn, key, 'read'))
    if (waitsForUpdate) this.#setHeld(turn, true)
    return turn
  }

  /** Whether a new call would wait for an update, directly or behind a flush or a multi-key read. */
  #waitsForUpdate(key: string): boolean {
    if (this.#updates.has(key) || this.#heldCounts.has(key)) return true
    return Boolean(this.#lines.get(ALL_KEYS)?.blocked)
  }

  #setHeld(turn: KeyTurn, isHeld: boolean): void {
    turn.isHeld = isHeld
    for (const { key } of turn.groups) {
      const count = (this.#heldCounts.get(key) ?? 0) + (isHeld ? 1 : -1)
      if (count === 0) this.#heldCounts.delete(key)
      else this.#heldCounts.set(key, count)
    }
  }

  #join(turn: KeyTurn, key: string, access: KeyAccess): Group {
    const last = this.#lines.get(key)
    let group = last
    if (group?.access !== access || access === 'exclusive') {
      group = {
        key,
        access,
        size: 0,
        blocked: last ? [] : null,
        last: null,
        previous: last,
        next: null,
        sibling: null,
      }
      if (last) last.next = group
      this.#lines.set(key, group)
    }
    group.size++
    if (group.blocked) {
      group.blocked.push(turn)
      turn.blockedCount++
    }
    return group
  }

  leave(turn: KeyTurn): void {
    const { previous, next } = turn
    turn.holder = turn.previous = turn.next = null
    if (turn.isHeld) this.#setHeld(turn, false)
    if (previous) previous.next = next
    if (next) {
      next.previous = previous
      this.#due.push(next)
    }
    for (const group of turn.groups) {
      if (group.last === turn) group.last = previous
      if (--group.size === 0) this.#remove(group)
    }
    this.#notify()
  }

  #remove({ key, previous, next }: Group): void {
    if (previous) previous.next = next
    if (!next) return this.#lines.set(key, previous)
    next.previous = previous
    if (!previous) this.#unblock(next)
    else if (key === ALL_KEYS && previous.access === 'read' && next.access === 'read') {
      this.#merge(next, previous)
    }
  }

  #unblock(group: Group): void {
    for (const turn of group.blocked ?? []) if (--turn.blockedCount === 0) this.#due.push(turn)
    group.blocked = null
  }

  /** The flush between two groups has given up, so the later no longer waits for the earlier. */
  #merge(later: Group, earlier: Group): void {
    for (const turn of later.blocked ?? []) {
      turn.groups = turn.groups.map((group) => (group === later ? earlier : group))
      earlier.blocked?.push(turn)
    }
    earlier.size += later.size
    if (!earlier.blocked) this.#unblock(later)
    this.#remove(later)
  }

  #notify(): void {
    if (this.#isNotifying || this.#due.length === 0) return
    this.#isNotifying = true
    for (const turn of this.#due) turn.holder?.onTurn()
    this.#due.length = 0
    this.#isNotifying = false
  }
}

/** The last group of each line. A Map would rehash continually, because most lines last for one call. */
class Lines {
  readonly #buckets = new Array<Group | null>(BUCKETS).fill(null)

  get(key: string): Group | null {
    let group = this.#buckets[hashOf(key) % BUCKETS] ?? null
    while (group && group.key !== key) group = group.sibling
    return group
  }

  set(key: string, last: Group | null): void {
    const at = hashOf(key) % BUCKETS
    let first = last
    for (let group = this.#buckets[at] ?? null; group;) {
      const { sibling } = group
      if (group.key !== key) {
        group.sibling = first
        first = group
      }
      group = sibling
    }
    this.#buckets[at] = first
  }
}

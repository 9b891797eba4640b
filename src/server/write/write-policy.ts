/**
 * Chooses the way of each write, by the first rule that applies. Pure, and it allocates
 * nothing. write/write-path.ts gathers the facts, and carries the decision out.
 *
 * `wayOf` is asked once, when a write arrives. A logged write may then have to wait, so `deliveryOf`
 * is asked at each attempt. fill-policy.ts decides whether its reply has to wait for the commit.
 */

export interface WriteFacts {
  /** Whether it consists of plain sets that would share one outcome. */
  readonly isBatch: boolean
  readonly hasVolatileCache: boolean
  /** Whether a volatile cache has its key, or would have. */
  readonly isVolatile: boolean
  /** Whether its connection has other writes in flight. */
  readonly followsWrites: boolean
  /** Whether this server leads, its log works, and no earlier write of the connection may have to be sent again. */
  readonly mayPropose: boolean
  /** Whether the applied state says that it changes nothing, and nothing in flight can alter that. */
  readonly changesNothing: boolean
  /** Whether its `after` names a write that has left no record. */
  readonly namesUnlogged: boolean
  /** Whether earlier writes of the connection change nothing, and wait for a confirmation. */
  readonly followsUnconfirmed: boolean
}

export type WriteWay =
  'batch' | 'split' | 'volatile' | 'deferred' | 'unchanged' | 'outOfOrder' | 'log'

export function wayOf(facts: WriteFacts): WriteWay {
  if (facts.isBatch) {
    const isWhole = facts.mayPropose && !facts.hasVolatileCache && !facts.followsUnconfirmed
    return isWhole ? 'batch' : 'split'
  }
  if (facts.isVolatile) return facts.followsWrites ? 'deferred' : 'volatile'
  if (facts.changesNothing) return 'unchanged'
  // The log would refuse it too, but only after a sync.
  if (facts.namesUnlogged && !facts.followsUnconfirmed) return 'outOfOrder'
  return 'log'
}

/** About a logged write and the group of its key, which may be another shard. */
export interface DeliveryFacts {
  /** Whether an earlier write of the connection may have to be sent again. */
  readonly mustFollow: boolean
  readonly leader: 'self' | 'other' | null
  /** Whether the command needs disk space, which the leader has just lacked. */
  readonly lacksDisk: boolean
  readonly isOutboxFull: boolean
}

export type Delivery =
  'propose' | 'forward' | 'awaitEarlier' | 'awaitLeader' | 'awaitOutbox' | 'refuseNoDisk'

export function deliveryOf(facts: DeliveryFacts): Delivery {
  if (facts.mustFollow) return 'awaitEarlier'
  if (facts.leader === 'self') return 'propose'
  if (facts.leader === null) return 'awaitLeader'
  if (facts.lacksDisk) return 'refuseNoDisk'
  return facts.isOutboxFull ? 'awaitOutbox' : 'forward'
}

/** Facts that their owner overwrites for each decision. */
export type Reused<Facts> = { -readonly [Name in keyof Facts]: Facts[Name] }

/** Each bug removes one rule of the followers' leases. */
import type { Bugs } from '../plant.ts'

const RAFT = 'server/raft/raft.ts'
const POLICY = 'server/read/read-policy.ts'
const UNAPPLIED = 'server/requests/unapplied.ts'
const MISSES_ENTRY = 'a holder has every committed entry'
const ELECTS = "nobody is elected during a follower's lease"
const RELIES_ON_CLOCKS = 'only a cached hit relies on clocks'
const READS_OLD = 'no member returns an old value'

export const LEASE_BUGS: Bugs = {
  'holder-not-awaited': {
    what: 'the leader commits without the receipts of the holders',
    plan: ['holders'],
    trips: MISSES_ENTRY,
    edit: [RAFT, 'this.#grants.limit(storedIndex, this.#nowMs)', 'storedIndex'],
  },
  'holder-named-by-member': {
    what: "a clone's receipts count for the process that holds the lease",
    plan: ['holders', 'cloned holder', 'no slowed timing', 'no slow hardware'],
    trips: MISSES_ENTRY,
    edit: [
      RAFT,
      'new HeldLease(options.holder)',
      'new HeldLease(Buffer.from(this.id).readUIntBE(0, 6))',
    ],
    moreEdits: [['server/raft/held-lease.ts', 'this.holder++', '']],
  },
  'holder-forgotten-at-removal': {
    what: "a member's removal ends its grant",
    plan: ['holders', 'removed holder'],
    trips: MISSES_ENTRY,
    edit: [
      RAFT,
      'this.#progress.delete(id)',
      '{ this.#progress.delete(id); this.#grants.forget(id) }',
    ],
    moreEdits: [
      [
        'server/raft/grants.ts',
        'returned(holder:',
        'forget(id) { for (const each of this.#open.values()) if (each.member === id) this.returned(each.holder) } returned(holder:',
      ],
    ],
  },
  'holder-without-margin': {
    what: 'a holder counts all of its grant, although its clock may be slow',
    plan: ['holders', 'drifting holder'],
    trips: MISSES_ENTRY,
    edit: ['server/raft/held-lease.ts', '= ms * (1 - CLOCK_RATE_MARGIN)', '= ms'],
  },
  'holder-outlives-leader': {
    what: 'a leader that steps down votes and campaigns during its grants',
    plan: ['holders', 'step-down past a holder'],
    trips: ELECTS,
    edit: [RAFT, ', this.#grants.untilMs)', ')'],
  },
  'holder-outlives-transfer': {
    what: 'a leadership transfer does not wait for the grants',
    plan: ['holders', 'transfer past a holder'],
    trips: ELECTS,
    edit: [RAFT, ' || !this.#grants.isEmpty', ''],
  },
  'holder-outlives-setting': {
    what: 'voters drop their promises before `reads quorum` is committed',
    plan: ['holders', 'read mode past a holder', 'over three servers'],
    trips: ELECTS,
    edit: [RAFT, "return leaseScopeOf(this.#committedConfig) !== 'none'", 'return false'],
  },
  'holder-ignores-eviction': {
    what: 'a holder reads the victim of an unapplied eviction',
    plan: ['holders', 'eviction past a holder', 'cache mode'],
    trips: READS_OLD,
    edit: [UNAPPLIED, 'victimsIn(command)', '[]'],
  },
  'holder-ignores-expiry': {
    what: 'a holder reads an item that an unapplied entry expires',
    plan: ['holders', 'slow hardware', 'cache mode'],
    trips: READS_OLD,
    edit: [POLICY, 'isExpired(found.expiresAtMs, lastTimeMs)', 'false'],
  },
  'flushed-item-returns': {
    what: 'a read finds a flushed item whose memory has not been reclaimed',
    plan: ['holders', 'cache mode', 'flush'],
    trips: READS_OLD,
    edit: [
      'server/keystore/item-store.ts',
      'this.#flushed.has(location) ? 0 : location',
      'location',
    ],
  },
  'holder-ignores-flush': {
    what: 'a holder reads an item that an unapplied flush removes',
    plan: ['holders', 'slow hardware', 'cache mode', 'flush'],
    trips: READS_OLD,
    edit: [UNAPPLIED, "return verb === 'flush_range' ||", "return verb !== 'flush_all' &&"],
  },
  'holder-ignores-fills': {
    what: 'a holder answers a miss, although the leader may have acknowledged a fill',
    plan: ['holders', 'leases', 'cache mode'],
    trips: READS_OLD,
    edit: [POLICY, '!found && machine.isCacheMode', 'false'],
  },
  'lease-serves-kept-key': {
    what: 'a lease for cached hits serves a kept key',
    plan: ['holders', 'stopped clocks', 'no slowed timing'],
    trips: RELIES_ON_CLOCKS,
    edit: [
      POLICY,
      'machine.items.isEvictableKey(key) ? machine.find(key) : null',
      'machine.find(key)',
    ],
  },
  'lease-confirms-fill': {
    what: 'a lease for cached hits confirms a fill',
    plan: ['holders', 'stopped clocks', 'no slowed timing'],
    trips: RELIES_ON_CLOCKS,
    edit: [RAFT, "this.leaseScope === 'all' && this.holdsLease(", 'this.holdsLease('],
  },
  'holder-judges-first-key': {
    what: 'a holder judges only the first key of a multi-get',
    plan: ['holders', 'slow hardware'],
    trips: READS_OLD,
    edit: ['server/memcached/read-queue.ts', 'allKeys ?? [key]', '[key]'],
  },
}

/** Bugs in the early replies of cache mode. */
import type { Bugs } from '../plant.ts'

export const FILL_BUGS: Bugs = {
  'fill-overwrites': {
    what: 'an overwrite is acknowledged before it is durable',
    plan: ['followers'],
    edit: ['server/write/fill-policy.ts', ' && !facts.hasItem(key)', ''],
  },
  'fill-unconfirmed': {
    what: 'a leader acknowledges a fill without confirming its term',
    plan: ['cheap', 'cache mode'],
    edit: ['server/replica/wiring/writes.ts', 'new Fills({', 'new Fills({ timers: core.timers,'],
    moreEdits: [
      [
        'server/cache/fills.ts',
        "raft.readIndex(this.#lastId, 'from' in waiter ? waiter.from : undefined)",
        'const readId = this.#lastId; this.#options.timers.soon(() => this.confirmed(readId))',
      ],
    ],
  },
  'fill-passed-by-read': {
    what: 'a read at the leader does not wait for a pending fill of its key',
    plan: ['cheap', 'cache mode'],
    edit: ['server/cache/fills.ts', 'this.#pending.add(hash, id.index)', ';'],
  },
  'fill-passed-by-follower': {
    what: 'a follower gets a read index before the pending fills are committed',
    plan: ['followers'],
    edit: ['server/read/read-policy.ts', 'fillIndex <= raft.log.commitIndex', 'true'],
    // A read index waits only if there are too many fills to name, which no seed reaches.
    moreEdits: [['server/cache/fills.ts', 'size > PENDING_KEYS_MAX', 'size > 0']],
  },
  'fill-read-after-write': {
    what: 'a read finds a fill in its entry after a later command of that entry has replaced it',
    plan: ['followers'],
    edit: ['server/cache/fills.ts', 'position < this.#reachedCount', 'false'],
  },
  'fill-read-resent': {
    what: 'a numbered fill is read before it is applied, so a copy can bring its value back',
    plan: ['followers', 'late batches'],
    edit: ['server/read/read-policy.ts', 'fills.mayBeResent(key)', 'false'],
  },
  'follower-ignores-pending': {
    what: 'a follower ignores the pending fills that its read index names',
    plan: ['followers'],
    edit: ['server/replica/wiring/reads.ts', 'fills.learn(pending)', '{}'],
  },
  'follower-fill-behind-gap': {
    what: 'a fill is acknowledged behind a batch that the log lacks',
    plan: ['followers', 'refused batches'],
    trips: 'an acknowledged fill is applied with its entry',
    edit: ['server/write/forward-server.ts', 'acceptsFills && isNext', 'acceptsFills'],
  },
  'follower-fill-not-voided': {
    what: 'an acknowledged fill is resent with its value',
    plan: ['followers'],
    edit: [
      'server/write/outbox.ts',
      '!write || write.isDone ?',
      '!write || (write.isDone && !write.isFilled) ?',
    ],
    moreEdits: [
      [
        'server/write/forwarder.ts',
        'write.command = NO_BYTES',
        'if (!write.isFilled) write.command = NO_BYTES',
      ],
    ],
  },
  'follower-fill-sent-twice': {
    what: 'a follower accepts an early reply while another attempt may be applied',
    plan: ['followers', 'late batches'],
    edit: [
      'server/write/outbox.ts',
      'this.#options.onFilled(write, outcome)',
      '; this.#options.onFilled(write, outcome)',
    ],
  },
  'follower-fill-read-from-log': {
    what: 'a forwarded fill is read from its log entry',
    plan: ['followers', 'late batches'],
    edit: ['server/cache/fills.ts', "fill.once || 'from' in waiter", 'fill.once'],
  },
}

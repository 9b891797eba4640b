/** Bugs in how writes are forwarded, logged and answered. */
import type { Bugs } from '../plant.ts'

export const WRITE_BUGS: Bugs = {
  'unchanged-unconfirmed': {
    what: 'a deposed leader answers a write that changes nothing',
    plan: ['followers'],
    edit: [
      'server/write/unchanged-writes.ts',
      'reads.add({ ...reader,',
      'reader.done(null); void ({',
    ],
  },
  'unchanged-overtakes': {
    what: 'a write is answered as unchanged although an unapplied entry writes its key',
    plan: ['followers'],
    edit: [
      'server/write/unchanged-writes.ts',
      'if (isLeader && unapplied.hasAny([hash]))',
      'if (false)',
    ],
  },
  'unchanged-resent': {
    what: 'a numbered delete is answered without a record, and a copy is applied later',
    plan: ['followers'],
    edit: ['server/memcached/connection.ts', 'return !isNumbered ||', 'return true ||'],
  },
  'follower-unchanged-in-flight': {
    what: 'a follower answers a write as unchanged while it forwards a write of the same key',
    plan: ['followers'],
    edit: ['server/write/unchanged-writes.ts', 'this.#options.forwarder.mayWrite(hash)', 'false'],
  },
  'follower-evaluates-once': {
    what: 'a follower does not evaluate an unchanged write again after its read index',
    plan: ['followers'],
    edit: [
      'server/write/unchanged-writes.ts',
      'this.#evaluate(command, null, false, waiter.client) === reply',
      'true',
    ],
  },
  'follower-unchanged-overtaken': {
    what: 'a forwarded write overtakes an unchanged write of its connection',
    plan: ['followers'],
    edit: [
      'server/write/write-path.ts',
      'unchangedWrites.logGuessesBefore(command)\n    unchangedWrites.logAll(waiter.client)',
      "if (this.#options.raft.role === 'leader') unchangedWrites.logAll(waiter.client)",
    ],
  },
  'unchanged-logged-late': {
    what: "after a leader change, a noreply delete is logged after another connection's later set",
    plan: ['followers'],
    edit: ['server/write/unchanged-writes.ts', 'waiter.isUnanswered === true', 'false'],
  },
  'follower-stop-drops-writes': {
    what: 'a shutdown does not wait for the writes of a closed connection',
    plan: ['followers'],
    trips: 'a shutdown completes the received writes',
    edit: ['server/memcached/listener.ts', 'this.#shared.closedWriters.size > 0', 'false'],
  },
  'run-twice': {
    what: 'a retransmitted batch of writes is applied twice',
    plan: ['followers'],
    edit: ['server/keystore/sessions.ts', 'if (run.run <= session.run) {', 'if (false) {'],
  },
  'number-twice': {
    what: "a client's retried write is applied twice",
    plan: ['followers'],
    edit: ['server/keystore/sessions.ts', 'if (known) return known', ''],
  },
  'run-overtakes': {
    what: 'a forwarded batch is applied although its predecessor is missing',
    plan: ['followers'],
    edit: ['server/keystore/sessions.ts', 'if (run.run > session.run + 1)', 'if (false)'],
  },
  'chunk-kept': {
    what: 'a write that waits for a leader still points into a reused read buffer',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edit: ['server/write/forwarder.ts', 'command: concatBuffers([command]),', 'command,'],
  },
  'reply-before-apply': {
    what: 'a write is answered when it is proposed',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'every reply is one of memcached to its request',
    edit: [
      'server/write/proposals.ts',
      'this.#proposals.set(index, { index, term, writes: [write], commandCount: write.count })',
      "this.#settle(write, { kind: 'applied', reply: 'STORED', index })",
    ],
  },
  'sets-before-apply': {
    what: 'batched sets are answered when they are proposed',
    plan: ['followers'],
    edit: [
      'server/write/write-path.ts',
      'this.#track(id, waiter, fill)\n    return true',
      "forwarder.tell(waiter, { kind: 'applied', reply: 'STORED', index: id.index }); return true",
    ],
  },
  'sets-miscounted': {
    what: "batched sets count as one when an entry's replies are distributed",
    plan: ['cheap', 'bulk writer'],
    edit: ['server/write/proposals.ts', '++commandCount < write.count', 'false'],
  },
  'sequence-shared': {
    what: 'the commands of an entry share a sequence number',
    plan: ['followers'],
    trips: 'every command has its own sequence number',
    edit: [
      'server/keystore/state-machine.ts',
      '* GROUP_COMMANDS_MAX + count',
      '* GROUP_COMMANDS_MAX',
    ],
  },
}

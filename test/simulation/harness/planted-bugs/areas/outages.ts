/** Bugs in what requests get while their server has no leader. */
import type { Bugs } from '../plant.ts'

export const OUTAGE_BUGS: Bugs = {
  'token-outage-applies-refused': {
    what: 'a write that fails at once as not stored is queued all the same',
    plan: ['token', 'long cut'],
    trips: 'a write that was not stored is never applied',
    edit: [
      'server/write/forwarder.ts',
      'return this.#refuseInOutage(waiter)',
      '{ this.#outbox.add({ ...this.#keep(command, { ...waiter, done() {} }) }); return this.#refuseInOutage(waiter); }',
    ],
  },
  'token-outage-per-request': {
    what: 'the timeout counts from each request',
    plan: ['token', 'long cut'],
    trips: 'calls fail at once in a long outage',
    edit: ['server/requests/outage-rule.ts', 'timeoutMs - (nowMs - sinceMs)', 'timeoutMs'],
  },
  'token-outage-noticed-late': {
    what: 'an outage begins only when the server gives up its leader',
    plan: ['token', 'long cut'],
    edit: ['server/requests/outage-watch.ts', '? contactMs : nowMs', '? nowMs : nowMs'],
  },
  'token-outage-outlives-leader': {
    what: 'calls still fail for a second after a leader is known',
    plan: ['token', 'long cut'],
    trips: 'calls work again as soon as there is a leader',
    edit: [
      'server/requests/outage-watch.ts',
      'const hasLeader = raft.leaderId !== null',
      "if (raft.leaderId === null && this.#leftMs('read') === 0) this.untilMs = nowMs + 1000; const hasLeader = raft.leaderId !== null && !(nowMs < this.untilMs)",
    ],
  },
  'token-outage-pipeline-waits': {
    what: 'a request behind a failed request waits for its own timeout',
    plan: ['token', 'long cut'],
    edit: ['server/memcached/deadlines.ts', ' || this.#store.failsAtOnce', ''],
  },
  'token-cut-fails-early': {
    what: 'calls fail after half of the timeout',
    plan: ['token', 'short cut'],
    trips: 'a short cut causes no error',
    edit: [
      'server/requests/outage-rule.ts',
      'timeoutMs - (nowMs - sinceMs)',
      'timeoutMs / 2 - (nowMs - sinceMs)',
    ],
  },
  'token-cut-loses-orphans': {
    what: 'the writes that a cut leader has logged fail',
    plan: ['token', 'short cut'],
    edit: ['server/write/orphans.ts', 'if (!isLost)', 'if (true)'],
  },
  'token-cut-overtakes-orphans': {
    what: 'later writes overtake those that a cut leader has logged',
    plan: ['token', 'short cut'],
    edit: ['server/write/forwarder.ts', 'this.hasOrphans && this.#knowsLeader', 'false'],
  },
}

/** Bugs in making up for the invalidations that applications have failed to make. */
import type { Bugs } from '../plant.ts'

const MISSED = 'server/service/missed-invalidations.ts'
const PORT = 'server/lifecycle/port-watch.ts'
const STAYS_REVOKED = 'a revoked role stays revoked'
const HAS_CAUSE = 'no flush lacks a cause'
const OUTAGES = ['applications', 'outage']
const CLUSTER_OUTAGES = ['token', 'over two servers', 'no full store', ...OUTAGES]

export const INVALIDATION_BUGS: Bugs = {
  'outage-keeps-cache': {
    what: 'the first leader after an outage empties nothing',
    plan: ['formation', 'outage'],
    trips: STAYS_REVOKED,
    edit: ['server/raft/raft.ts', 'votes.every((vote) => vote.followsOutage)', 'false'],
  },
  'outage-of-any-voter': {
    what: 'one voter without a recent leader makes an election follow an outage',
    plan: ['formation'],
    trips: HAS_CAUSE,
    edit: [
      'server/raft/raft.ts',
      'votes.every((vote) => vote.followsOutage)',
      'votes.some((vote) => vote.followsOutage)',
    ],
  },
  'outage-of-idle-cluster': {
    what: 'contact with a working leader does not count, so a failover empties the cache',
    plan: ['token', 'applications', 'held port', 'over two servers'],
    trips: HAS_CAUSE,
    edit: [
      'server/requests/outage-watch.ts',
      'this.#servedMs = raft.contactMs',
      'this.#servedMs ??= raft.contactMs',
    ],
  },
  'returning-member-keeps-cache': {
    what: 'a member whose port was closed empties nothing',
    plan: CLUSTER_OUTAGES,
    trips: STAYS_REVOKED,
    edit: [PORT, 'if (cause && !standalone)', 'if (false)'],
  },
  'returning-server-keeps-cache': {
    what: 'a single server whose port was closed empties nothing',
    plan: ['standalone', 'applications', 'no volatile cache'],
    trips: STAYS_REVOKED,
    edit: ['server/standalone.ts', '&& portWatch?.cause', '&& null'],
  },
  'frozen-server-keeps-cache': {
    what: 'a server that was frozen empties nothing',
    plan: ['standalone', ...OUTAGES],
    trips: STAYS_REVOKED,
    edit: [PORT, 'this.#isLongAgo(this.#beatMs)', 'false'],
  },
  'held-port-unrecorded': {
    what: 'a restart at a held port empties the cache',
    plan: ['token', 'applications', 'held port', 'planned restarts'],
    trips: HAS_CAUSE,
    edit: [PORT, 'this.#options.heldPort?.recordServed()', ''],
  },
  'rollout-empties-cache': {
    what: 'the restart of a listed peer empties the cache',
    plan: ['formation'],
    trips: HAS_CAUSE,
    edit: [PORT, 'token !== undefined && !peerList', 'token !== undefined'],
  },
  'election-drops-cache': {
    what: 'every new term removes the cache, and records nothing',
    plan: ['formation', 'planned restarts'],
    trips: 'a planned restart keeps the cache',
    edit: [
      'server/keystore/state-machine.ts',
      "this.sessions.markVolatile('isLost')",
      "this.sessions.markVolatile('isLost'); this.beginEmptying()",
    ],
  },
  'refused-keys-forgotten': {
    what: 'the keys of failed writes are not evicted',
    plan: CLUSTER_OUTAGES,
    trips: STAYS_REVOKED,
    edit: [MISSED, 'if (isDealtWith(outcome)) return', 'return'],
  },
  'refused-keys-unmarked': {
    what: 'a restart forgets that writes have failed',
    plan: ['formation', 'outage'],
    trips: STAYS_REVOKED,
    edit: [PORT, "if (isStale) return 'refused'", 'if (isStale) return null'],
  },
  'refused-key-empties-cache': {
    what: 'the eviction of a refused key removes the whole cache',
    plan: CLUSTER_OUTAGES,
    trips: 'a cut removes only the refused keys',
    edit: [
      'server/keystore/state-machine.ts',
      "if (options.has('evict_all'))",
      "if (options.has('evict_all') || options.has('missed'))",
    ],
  },
  'outdated-keys-served': {
    what: 'reads do not wait for the removal',
    plan: CLUSTER_OUTAGES,
    trips: STAYS_REVOKED,
    edit: [MISSED, '(isFlushDue || this.#keys.has(key))', 'false'],
  },
  'flushes-never-wait': {
    what: 'a member that keeps crashing empties the cache each time',
    plan: CLUSTER_OUTAGES,
    trips: 'flushes back off',
    edit: ['server/keystore/emptying.ts', 'Math.min(2 * last.waitMs, WAIT_MS.max)', 'last.waitMs'],
  },
}

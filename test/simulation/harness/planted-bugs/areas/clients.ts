/** Bugs in the library, the proxy and watches. */
import type { Bugs } from '../plant.ts'

export const CLIENT_BUGS: Bugs = {
  'watch-lost-delete': {
    what: 'a watch misses a key that was deleted while it had no subscription',
    plan: ['cheap', 'watchers'],
    trips: 'a watch that lags says so',
    edit: ['client/watch/watch.ts', 'for (const key of scan.unseen)', 'for (const key of [])'],
  },
  'watch-unconfirmed': {
    what: 'a server serves watches without confirming that its data is current',
    plan: ['cheap', 'watchers'],
    trips: 'a watch never goes backwards',
    edit: ['server/watch/watches.ts', 'replica.barrier(reader)', 'reader.done(null)'],
  },
  'proxy-renumbered': {
    what: 'the proxy gives a write a new number although an earlier attempt may have been applied',
    plan: ['proxy', 'lost quorum'],
    trips: 'a write takes effect once',
    edit: ['proxy/pipeline.ts', '!isInDoubt(operation)) release', 'true) release'],
  },
  'proxy-unchained': {
    what: "the proxy's pipelined writes do not name their predecessors",
    plan: ['proxy', 'lost quorum'],
    trips: 'requests take effect in order',
    edit: ['proxy/pipeline.ts', 'before?.number?.number', '0'],
  },
  'library-read-overtakes': {
    what: "the library's calls do not wait for earlier calls of another kind on their key",
    plan: ['cheap', 'library'],
    trips: "a client's calls on a key keep their order",
    edit: ['client/key-order.ts', 'blocked: last ? [] : null', 'blocked: null'],
  },
  'proxy-unfair': {
    what: "the proxy keeps the charge of a client's large request, which in the end blocks others",
    plan: ['proxy'],
    trips: 'a healthy shard serves polite clients',
    edit: ['proxy/window.ts', 'this.#largeBytes -= largeBytes', ''],
  },
  'reads-old-probe': {
    what: "a voter's reply confirms reads that began after it was asked",
    plan: ['cheap', 'readers', 'no leases'],
    edit: ['client/cluster/term-probes.ts', 'Math.max(covered, requestCount)', 'requestCount + 3'],
  },
  'reads-delivered-early': {
    what: 'a client delivers a value before the voters have confirmed it',
    plan: ['cheap', 'readers', 'no leases'],
    trips: 'no read returns an old value',
    edit: ['client/cluster/read-gate.ts', 'if (number <= probes.confirmedCount)', 'if (true)'],
  },
  'lock-release-any': {
    what: 'releasing a lock deletes it whoever holds it',
    plan: ['cheap', 'watchers'],
    trips: 'a holder releases only its own lock',
    edit: [
      'client/lock.ts',
      'deleteIfRequest(this.#grant.name, this.token)',
      "{ ...deleteIfRequest(this.#grant.name, 0n), text: 'md ' + this.#grant.name + '\\r\\n' }",
    ],
  },
  'lock-token-constant': {
    what: 'every lock has the same fencing token',
    plan: ['cheap', 'watchers', 'no readers', 'no cache mode'],
    trips: 'fencing tokens rise',
    edit: ['client/lock.ts', 'this.token = grant.token', 'this.token = 1n'],
  },
  'watch-gives-up': {
    what: 'a watch ends when its connection is lost',
    plan: ['cheap', 'watchers', 'no readers', 'no cache mode'],
    trips: 'a watch never fails',
    edit: ['client/watch/watch.ts', 'this.lastError = error', 'return this.end(error)'],
  },
  'watch-wrong-flags': {
    what: 'a watch delivers items with other flags',
    plan: ['cheap', 'watchers', 'no readers', 'no cache mode'],
    trips: 'a watch holds only written values',
    edit: [
      'client/watch/watch.ts',
      'report(key, item)',
      'report(key, item && { ...item, flags: 77 })',
    ],
  },
  'watch-never-synced': {
    what: 'a watch never reports that it is in sync',
    plan: ['cheap', 'no cache mode', 'no readers', 'two servers', 'no deep pipelines', 'watchers'],
    trips: 'a watch converges on the store',
    edit: ['client/watch/watch.ts', 'this.#markSynced(scan.ranges)', ''],
  },
  'cluster-switched': {
    what: 'a client follows a load balancer to another cluster',
    plan: ['proxy', 'second cluster'],
    trips: 'a client stays with its cluster',
    edit: ['client/cluster/identity.ts', '2 * knownCount > this.#addresses.size', 'true'],
  },
  'proxy-gives-up': {
    what: 'the proxy does not repeat a pipelined request after a lost connection',
    plan: ['proxy', 'no lost quorum'],
    trips: "the proxy's clients notice only a pause",
    edit: [
      'proxy/pipeline.ts',
      'if (mayRepeat(operation))',
      'if (mayRepeat(operation) && !operation.later)',
    ],
  },
}

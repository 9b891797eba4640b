/** Bugs in the volatile cache, and in the handling of a stalled or failed disk. */
import type { Bugs } from '../plant.ts'

export const VOLATILE_BUGS: Bugs = {
  'volatile-failed-disk-read': {
    what: 'a server whose disk has failed serves cached values that it cannot invalidate',
    plan: ['volatile'],
    trips: 'no old value is served after a failed disk',
    edit: ['server/cache/stale-cache.ts', 'if (this.#options.files.failure)', 'if (false)'],
    moreEdits: [
      [
        'server/write/proposer.ts',
        'this.#options.detached.refused(command)',
        'if (!this.#options.files.failure) this.#options.detached.refused(command)',
      ],
      ['server/maintenance/disk-failures.ts', 'detached.abandoned(raft)', ''],
    ],
  },
  'volatile-failed-disk-unmarked': {
    what: 'old cached values return with the restart after a failed disk',
    plan: ['volatile'],
    edit: [
      'server/maintenance/disk-return.ts',
      'await markStale(io.disk, directory, DISK_MARK, true)',
      '',
    ],
  },
  'volatile-deferred-overtaken': {
    what: 'later logged writes of its connection overtake a deferred write',
    plan: ['volatile'],
    edit: [
      'server/memcached/write-order.ts',
      '!deferred || this.#isApplying',
      '!deferred || this.#isApplying || this.inFlightCount > deferred.size',
    ],
  },
  'volatile-deferred-key-logged': {
    what: 'a logged write does not wait for a deferred write of its key',
    plan: ['volatile'],
    edit: ['server/cache/volatile/volatile-cache.ts', 'this.#deferred.has(key)', 'false'],
  },
  'volatile-deferred-key-kept': {
    what: 'a change of the lists does not wait for deferred writes',
    plan: ['volatile'],
    edit: ['server/cache/volatile/volatile-cache.ts', 'if (this.#deferred.isEmpty)', 'if (true)'],
  },
  'volatile-deferred-after': {
    what: 'a kept write is logged as following a deferred write',
    plan: ['volatile'],
    edit: [
      'server/cache/volatile/volatile-cache.ts',
      'this.#deferred.predecessorOf(once, client) !== once.after',
      'false',
    ],
  },
  'volatile-entered-late': {
    what: 'the evictable items on disk stay when a volatile cache starts',
    plan: ['volatile'],
    edit: ['server/cache/volatile/logged-cache.ts', 'if (!evictable?.bytes)', 'if (true)'],
  },
  'possible-session-unlogged': {
    what: 'a possible session is written to the volatile cache',
    plan: ['volatile'],
    trips: 'a possible session survives a restart',
    edit: [
      'server/cache/volatile/volatile-cache.ts',
      'logged.items.evictable?.isPossibleSession(command.key)',
      'false',
    ],
  },
  'possible-session-spares-cache': {
    what: 'a start that spares possible sessions spares the cached items on disk too',
    plan: ['volatile'],
    edit: [
      'server/cache/volatile/logged-cache.ts',
      '(isPossibleSession) => isPossibleSession(key)',
      '() => true',
    ],
  },
  'volatile-outlives-keep': {
    what: 'a volatile item stays while its key is kept',
    plan: ['volatile'],
    trips: 'no kept item is volatile',
    edit: ['server/replica/admin.ts', 'this.listChange?.prepare(', 'null?.prepare('],
  },
  'volatile-lists-first': {
    what: 'new lists are logged before the items that they keep',
    plan: ['volatile'],
    trips: 'a newly kept item is durable',
    edit: ['server/replica/admin.ts', 'if (unprepared)', 'if (false)'],
  },
  'stranded-left': {
    what: 'the item of an add that has timed out stays',
    plan: ['volatile'],
    trips: 'a stall leaves no lock behind',
    edit: ['server/cache/stranded-items.ts', "!hasVerb(command, 'add')", 'true'],
  },
  'stranded-unreleased': {
    what: 'a lock stays after its delete was refused in a stall',
    plan: ['volatile'],
    edit: ['server/cache/stranded-items.ts', "!hasVerb(command, 'delete')", 'true'],
  },
  'stranded-read': {
    what: 'a read returns the item of a timed-out add before its eviction',
    plan: ['volatile'],
    trips: 'a lock that was read is not evicted',
    edit: ['server/cache/stranded-items.ts', '!this.mayHide', 'true'],
  },
  'stranded-noreply': {
    what: 'the item of an add without a reply is evicted after its timeout',
    plan: ['volatile'],
    trips: 'a held lock outlasts a stall',
    edit: ['server/cache/stranded-items.ts', 'waiter.isUnanswered ||', ''],
  },
  'stranded-of-another': {
    what: 'a refused conditional delete evicts the lock of another client',
    plan: ['volatile'],
    edit: ['server/cache/stranded-items.ts', "options.has('compare') ||", ''],
  },
  'volatile-lock': {
    what: 'a lock under an evictable key is not logged',
    plan: ['volatile'],
    edit: ['server/cache/volatile/volatile-cache.ts', "if (!command.has('pin'))", 'if (true)'],
  },
  'volatile-uncovered': {
    what: 'a volatile item returns when the lock that replaced it is deleted',
    plan: ['volatile'],
    edit: [
      'server/cache/volatile/volatile-cache.ts',
      'return this.transit.move(key)',
      'return true',
    ],
  },
  'volatile-unique': {
    what: 'the CAS uniques of volatile items repeat after a restart',
    plan: ['volatile'],
    trips: 'volatile CAS uniques increase',
    edit: ['server/cache/volatile/volatile-cache.ts', '(term % TERMS) * UNIQUES_PER_TERM', '0'],
  },
  'volatile-overtakes': {
    what: 'a volatile write overtakes a durable write of its connection',
    plan: ['volatile'],
    edit: ['server/write/write-policy.ts', 'facts.followsWrites', 'false'],
  },
  'volatile-resent': {
    what: 'a copy of a volatile write is applied after a restart',
    plan: ['volatile'],
    edit: ['server/keystore/sessions.ts', 'volatile?.isLost === true &&', 'false &&'],
  },
  'volatile-after': {
    what: 'a kept write that names a volatile write in `after` is rejected',
    plan: ['volatile'],
    edit: [
      'server/cache/volatile/volatile-cache.ts',
      'isApplied ? withAfter(bytes, 0) : bytes',
      'bytes',
    ],
  },
  'volatile-session': {
    what: 'volatile writes wait until their session is logged',
    plan: ['volatile'],
    edit: ['server/cache/volatile/volatile-cache.ts', 'shardToOpenIn(bytes) === null', 'false'],
  },
  'volatile-log-time': {
    what: 'volatile items expire only by the time of applied entries',
    plan: ['volatile'],
    trips: 'a volatile cache needs no disk',
    edit: [
      'server/cache/volatile/volatile-cache.ts',
      'Math.floor(raft.logTimeMs)',
      'logged.timeMs',
    ],
  },
  'volatile-unwatched': {
    what: 'a watch misses the changes of volatile items',
    plan: ['volatile'],
    trips: 'a watch follows the store',
    edit: [
      'server/keystore/merged-items.ts',
      'for (const store of stores)',
      'for (const store of stores.slice(0, 1))',
    ],
  },
  'volatile-in-snapshot': {
    what: 'a volatile item reaches a snapshot, and other members after growth',
    plan: ['volatile'],
    edit: [
      'server/cache/volatile/volatile-cache.ts',
      'const command = ready === line ?',
      'this.#options.state.machine.applyAlone(given, 1); const command = ready === line ?',
    ],
  },
  'disk-never-returns': {
    what: 'a server does not notice that its disk works again',
    plan: ['volatile'],
    trips: 'a server returns with its disk',
    edit: ['server/maintenance/disk-return.ts', 'isUsable && !keystore.isBusy', 'false'],
  },
  'failed-disk-empties': {
    what: 'a server drops its items when its disk fails',
    plan: ['volatile'],
    trips: 'kept keys outlive the disk',
    edit: [
      'server/cache/detached-items.ts',
      'abandoned({ log }: Raft<LogEntry>): void {',
      'abandoned({ log }: Raft<LogEntry>): void { this.#state.machine.items.clear();',
    ],
  },
  'volatile-unique-constant': {
    what: 'all volatile items have the same CAS unique',
    plan: ['standalone', 'volatile cache', 'no full store'],
    trips: 'no CAS unique is used twice',
    edit: [
      'server/cache/volatile/volatile-cache.ts',
      '(term % TERMS) * UNIQUES_PER_TERM + this.#uniqueCount',
      '1',
    ],
  },
  'failed-disk-acknowledges': {
    what: 'a write that a failed disk has lost is acknowledged',
    plan: ['volatile'],
    trips: 'a failed disk stores nothing',
    edit: [
      'server/service/outcome-lines.ts',
      '? outcome.reply :',
      '? outcome.reply : /disk has failed/.test(outcome.why) ? STORED_REPLY :',
    ],
  },
}

/** Bugs in routing between shards, and in migrations. */
import type { Bugs } from '../plant.ts'

export const SHARD_BUGS: Bugs = {
  'move-watch-wipe': {
    what: 'a watch stays with the shard that its keys have left',
    plan: ['moving', 'watchers'],
    edit: ['server/watch/watches.ts', 'if (lost.length === 0)', 'if (true)'],
  },
  'cache-flush-migrating': {
    what: "a flush in cache mode passes over the hashes that have left a step's shard",
    plan: ['general', 'shards', 'cache mode'],
    edit: ['server/keystore/state-machine.ts', 'Math.min(last, owned[1])', 'last'],
  },
  'shard-unconfirmed': {
    what: 'a server reads for another shard without confirming that its data is current',
    plan: ['moving', 'many import faults'],
    edit: [
      'server/shards/routing/reads-for-others.ts',
      "if (waiting.length === 0 && replica.canReadNow('keys') && isReady())",
      'if (true)',
    ],
  },
  'shard-half-flushed': {
    what: 'a flush_all clears only the shard of the server that receives it',
    plan: ['moving'],
    edit: ['server/shards/routing/flush-all.ts', 'unconfirmed: [ALL_HASHES]', 'unconfirmed: []'],
    moreEdits: [['server/shards/routing/flush-all.ts', 'shard < known.length', 'false']],
  },
  'shard-forgotten': {
    what: 'a restarted server assumes that it owns all keys',
    plan: ['moving'],
    edit: [
      'server/lifecycle/sharding.ts',
      'replica.machine.config.shard ?? this.#known?.position',
      'undefined',
    ],
  },
  'shard-lifetime': {
    what: "another shard's items report their expiry in that shard's log time",
    plan: ['moving'],
    trips: 'lifetimes are the same in all shards',
    edit: [
      'server/shards/routing/reads-for-others.ts',
      'millisecondsLeft(expiresAtMs, raft.logTimeMs)',
      'expiresAtMs',
    ],
    moreEdits: [['server/read/read-view.ts', 'leftMs === 0 ? 0 : timeMs + leftMs', 'leftMs']],
  },
  'shard-mixed-up': {
    what: 'reads batched into one request to another shard all get the first items of the reply',
    plan: ['moving'],
    edit: [
      'server/shards/routing/remote-reads.ts',
      'const found = new Map',
      'start = 0; const found = new Map',
    ],
  },
  'move-late-answer': {
    what: 'a reply about an earlier migration batch is applied to the current one',
    plan: ['moving', 'many import faults'],
    edit: [
      'server/shards/migration/planner.ts',
      'return taken?.id === outgoing.id ? taken : null',
      'return taken ?? null',
    ],
  },
  'move-part-missing': {
    what: 'the target shard does not log the last items of a batch',
    plan: ['moving'],
    trips: 'imported items equal exported items',
    edit: ['server/shards/migration/migrator.ts', 'of entries) {', 'of entries.slice(0, -1)) {'],
  },
  'move-gone-too-soon': {
    what: 'the source shard deletes items before the target has them',
    plan: ['moving'],
    edit: [
      'server/shards/migration/planner.ts',
      'outgoing && outcomeOf(outgoing, group, others)',
      'outgoing && (outcomeOf(outgoing, group, others) ?? { isTaken: true })',
    ],
  },
  'move-unordered': {
    what: 'writes that wait for a migration resume in reverse order',
    plan: ['moving'],
    edit: [
      'server/shards/routing/held-writes.ts',
      'others.splice(others.findLastIndex((other) => other.number <= number) + 1, 0, held)',
      'others.unshift(held)',
    ],
  },
  'move-new-unique': {
    what: "an item's CAS unique changes when it migrates",
    plan: ['moving'],
    edit: [
      'server/shards/migration/migrator.ts',
      'loadLine({ key, flags, leftMs, casUnique,',
      'loadLine({ key, flags, leftMs, casUnique: casUnique + 1,',
    ],
  },
  'move-taken-twice': {
    what: 'a batch is imported twice',
    plan: ['moving', 'many import faults'],
    trips: 'linearizable',
    edit: [
      'server/shards/migration/planner.ts',
      'if (outgoing.id <= (own.moves?.taken[originOf(from.group)]?.id ?? 0))',
      'if (false)',
    ],
  },
  'move-late-taken': {
    what: 'a late import acknowledgement deletes items that have migrated back',
    plan: ['moving', 'many import faults'],
    edit: [
      'server/shards/migration/planner.ts',
      'leaving && overlap(leaving.range, outgoing.range)',
      'false',
    ],
    moreEdits: [
      [
        'server/shards/migration/planner.ts',
        'if (outgoing && outcome) {',
        'if (outgoing && outcome && !first) {',
      ],
    ],
  },
  'move-asks-once': {
    what: 'the target shard does not retry an unanswered request for items',
    plan: ['moving', 'many import faults'],
    trips: 'the wait for a batch is bounded',
    edit: ['server/shards/migration/migrator.ts', 'nowMs >= pull.dueMs', 'pull.to === null'],
  },
  'move-recovered-unique': {
    what: 'a recovered shard ignores the CAS uniques that other shards have issued',
    plan: ['moving', 'recovery'],
    edit: ['server/shards/migration/recovery.ts', 'Math.max(0, highest - lastSequence)', '0'],
  },
  'move-still-written': {
    what: 'a shard accepts writes for keys that have migrated away',
    plan: ['moving'],
    edit: ['server/write/proposer.ts', '!acceptsHash(shard, hash, epoch)', 'false'],
  },
  'move-still-read': {
    what: 'a shard serves reads for keys that have migrated away',
    plan: ['moving'],
    edit: ['server/shards/routing/reads-for-others.ts', '!replica.hasHash(hashOf(key))', 'false'],
  },
  'move-counts-as-stored': {
    what: 'a write to a key that has migrated away is reported as stored',
    plan: ['moving'],
    edit: [
      'server/write/outbox.ts',
      'return MOVED_OUTCOME',
      "return { ...outcome, reply: 'STORED' }",
    ],
  },
  'move-unique-again': {
    what: 'a shard reuses the CAS uniques of imported items',
    plan: ['moving'],
    trips: 'CAS uniques only grow',
    edit: ['server/keystore/state-machine.ts', 'this.#sequenceOffset = offset', ''],
  },
  'move-past-flush': {
    what: 'a batch that migrates during a flush_all keeps its items',
    plan: ['moving'],
    edit: ['server/keystore/state-machine.ts', 'if (flush < this.#flushes.done)', 'if (false)'],
  },
  'move-old-lifetime': {
    what: "migrated items keep their expiry in the source shard's log time",
    plan: ['moving'],
    edit: [
      'server/shards/migration/migrator.ts',
      'millisecondsLeft(expiresAtMs, raft.logTimeMs)',
      'expiresAtMs',
    ],
    moreEdits: [
      ['server/keystore/state-machine.ts', 'leftMs === 0 ? 0 : this.#timeMs + leftMs', 'leftMs'],
    ],
  },
  'move-never-begun': {
    what: 'no shard begins a planned migration',
    plan: ['general', 'shards', 'few faults', 'no cache mode', 'no small disks'],
    trips: 'every key has its shard once faults are over',
    edit: [
      'server/shards/migration/planner.ts',
      'function nextBatch(',
      'function nextBatch() { return null } function unused(',
    ],
  },
  'move-taken-back': {
    what: 'the source shard takes back a range that the target has imported',
    plan: ['moving'],
    trips: 'a key has one shard',
    edit: ['server/shards/migration/planner.ts', 'if (!outcome.isTaken)', 'if (true)'],
  },
  'move-fragments': {
    what: 'an imported range is stored as single hashes',
    plan: ['moving'],
    trips: 'a shard has few ranges',
    edit: [
      'server/shards/migration/planner.ts',
      'ranges: withRange(moves.ranges, range),',
      'ranges: Array.from({ length: 65 }, (_, at) => [range[0] + at, range[0] + at]),',
    ],
    moreEdits: [
      ['protocol/cluster/hash-ranges.ts', 'listOf(isRange, RANGES_MAX)', 'listOf(isRange, 100)'],
    ],
  },
  'move-unique-leaps': {
    what: 'an import raises the CAS uniques far too much',
    plan: ['moving'],
    trips: 'CAS uniques stay behind the clock',
    edit: [
      'server/shards/migration/planner.ts',
      'taken, firstPlace }',
      'taken, firstPlace: 2 ** 51 }',
    ],
  },
  'shard-stray-key': {
    what: 'every shard stores an item under the same key, and no migration removes that item',
    plan: ['general', 'shards', 'few faults', 'no cache mode', 'no small disks'],
    trips: 'one shard has a key',
    edit: [
      'server/keystore/state-machine.ts',
      'if (beginsTerm) {',
      "if (beginsTerm) { this.#put('stray', { flags: 0, expiresAtMs: 0, casUnique: 1, marks: 0 }, wholeOf(NO_BYTES), null)",
    ],
    moreEdits: [['server/shards/migration/planner.ts', 'layout === null]', 'true]']],
  },
  'shard-hoards': {
    what: 'the first shard gets all servers that the others can spare',
    plan: ['general', 'shards', 'spare servers'],
    trips: 'every shard has its share of the servers',
    edit: [
      'protocol/cluster/placement.ts',
      'return hasRoom(to) &&',
      'return to.servers.length < 2 &&',
    ],
    moreEdits: [
      [
        'protocol/cluster/placement.ts',
        'shard.servers.length,',
        'Math.min(2, shard.servers.length),',
      ],
    ],
  },
}

/**
 * Planted bugs, to prove that the simulator finds what it should.
 *
 * A canary is an edit of the compiled sources, made in a copy of them, so that
 * nothing of it is in a normal build. An edit that no longer fits says so: each
 * text must stand in its file exactly once.
 */
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Canary {
  readonly name: string
  /** What the bug is, for people. */
  readonly what: string
  /** Each of a file under dist-test/src. */
  readonly edits: readonly (readonly [file: string, find: string, replace: string])[]
}

export const CANARIES: readonly Canary[] = [
  {
    name: 'shard-unconfirmed',
    what: 'a server reads for another shard without asking whether what it has is the newest',
    edits: [
      [
        'server/shards/routing/reads-for-others.js',
        'if (this.#waitingCount === 0 && replica.canReadNow())',
        'if (true)',
      ],
    ],
  },
  {
    name: 'shard-kept-at-hand',
    what: "another shard's prefetched items are served to later reads",
    edits: [
      ['server/shards/routing/read-router.js', 'view.release();', 'this.kept = view;'],
      [
        'server/service/client-gateway.js',
        'if (!node || node.isLoadingSnapshot)',
        `const kept = shards?.reads.kept;
        if (kept && kept.itemsFor(key) === kept) return kept;
        if (!node || node.isLoadingSnapshot)`,
      ],
    ],
  },
  {
    name: 'shard-half-flushed',
    what: 'a flush_all clears the shard of the server that takes it, and no other',
    edits: [
      ['server/shards/routing/flush-all.js', 'unconfirmed: [ALL_HASHES]', 'unconfirmed: []'],
      ['server/shards/routing/flush-all.js', 'shard < known.length', 'false'],
    ],
  },
  {
    name: 'move-unconfirmed-flush',
    what: 'a flush_all is answered OK without a report from the shard that is importing keys',
    edits: [
      [
        'server/shards/routing/flush-all.js',
        'rangesOf(view.state)',
        '[...rangesOf(view.state), ...(view.state.moves?.gift ? [view.state.moves.gift.range] : [])]',
      ],
    ],
  },
  {
    name: 'shard-forgotten',
    what: 'a server that starts again takes all keys for its own',
    edits: [
      ['server/member.js', 'replica.machine.config.shard ?? this.#known?.place', 'undefined'],
    ],
  },
  {
    name: 'silent-loading',
    what: 'a server registers with load balancers only after it has loaded its data',
    edits: [
      [
        'server/peers/balancer-link.js',
        'const server = this.#report();',
        'const server = this.#report(); if (server.isLoading) return;',
      ],
    ],
  },
  {
    name: 'shard-false-miss',
    what: 'keys of a shard that does not answer count as missing',
    edits: [
      [
        'server/shards/routing/remote-reads.js',
        'for (const read of late)\n            this.#end(read, why);',
        'for (const read of late) this.#end(read, new Map(read.keys.map((key) => [key, null])));',
      ],
    ],
  },
  {
    name: 'shard-lifetime',
    what: "another shard's items are told to expire by that shard's log time",
    edits: [
      [
        'server/shards/routing/reads-for-others.js',
        'expiresAtMs === 0 ? 0 : expiresAtMs - machine.timeMs',
        'expiresAtMs',
      ],
      ['server/shards/routing/prefetched-view.js', 'leftMs === 0 ? 0 : timeMs + leftMs', 'leftMs'],
    ],
  },
  {
    name: 'shard-mixed-up',
    what: 'reads that share a question to another shard all get the first items of its answer',
    edits: [
      [
        'server/shards/routing/remote-reads.js',
        'const found = new Map();',
        'const found = new Map(); start = 0;',
      ],
    ],
  },
  {
    name: 'move-late-answer',
    what: 'what another shard says of an earlier piece counts for the one on its way',
    edits: [
      [
        'server/shards/migration/planner.js',
        'return taken?.id === outgoing.id ? taken : null;',
        'return taken ?? null;',
      ],
    ],
  },
  {
    name: 'move-part-missing',
    what: 'the last items of a piece are not logged where it arrives',
    edits: [['server/shards/migration/migrator.js', 'of entries) {', 'of entries.slice(0, -1)) {']],
  },
  {
    name: 'move-gone-too-soon',
    what: 'a shard removes the items that it gives away before the other one has them',
    edits: [
      [
        'server/shards/migration/planner.js',
        'outgoing && outcomeOf(outgoing, group, others)',
        'outgoing && (outcomeOf(outgoing, group, others) ?? { isTaken: true })',
      ],
    ],
  },
  {
    name: 'move-unordered',
    what: 'writes that wait for their keys to arrive go on in the opposite order',
    edits: [
      [
        'server/shards/routing/held-writes.js',
        'others.splice(others.findLastIndex((other) => other.number <= number) + 1, 0, held)',
        'others.unshift(held)',
      ],
    ],
  },
  {
    name: 'move-new-unique',
    what: 'an item gets another CAS unique when it moves',
    edits: [
      [
        'server/shards/migration/migrator.js',
        'loadLine({ key, flags, leftMs, casUnique,',
        'loadLine({ key, flags, leftMs, casUnique: casUnique + 1,',
      ],
    ],
  },
  {
    name: 'move-taken-twice',
    what: 'a piece that has arrived is taken once more',
    edits: [
      [
        'server/shards/migration/planner.js',
        'if (outgoing.id <= (own.moves?.taken[originOf(from.group)]?.id ?? 0))',
        'if (false)',
      ],
    ],
  },
  {
    name: 'move-late-taken',
    what: 'news that a piece was taken comes late, and deletes the items that have come back',
    edits: [
      [
        'server/shards/migration/planner.js',
        'leaving && overlap(leaving.range, outgoing.range)',
        'false',
      ],
      [
        'server/shards/migration/planner.js',
        'if (outgoing && outcome) {',
        'if (outgoing && outcome && !first) {',
      ],
    ],
  },
  {
    name: 'move-asks-once',
    what: 'a shard that gets no answer does not ask for the items again',
    edits: [
      [
        'server/shards/migration/migrator.js',
        'nowMs >= incoming.askAgainMs',
        'incoming.asked === null',
      ],
    ],
  },
  {
    name: 'move-recovered-unique',
    what: 'a recovered shard goes on from its own CAS uniques, whatever the others have given',
    edits: [['server/shards/migration/recovery.js', 'Math.max(0, highest - place)', '0']],
  },
  {
    name: 'move-still-written',
    what: 'a shard takes writes for keys that have left it',
    edits: [['server/replica/proposer.js', '!takesHash(shard, hash, epoch)', 'false']],
  },
  {
    name: 'move-still-read',
    what: 'a shard reads keys that have left it',
    edits: [
      ['server/shards/routing/reads-for-others.js', '!replica.hasHash(hashOf(key))', 'false'],
    ],
  },
  {
    name: 'move-counts-as-stored',
    what: 'a write whose key has left counts as stored',
    edits: [
      [
        'server/requests/outbox.js',
        'return MOVED_OUTCOME;',
        "return { ...outcome, reply: 'STORED' };",
      ],
    ],
  },
  {
    name: 'move-unique-again',
    what: 'a shard gives CAS uniques that items had which came to it',
    edits: [['server/keystore/state-machine.js', 'this.#firstPlace = firstPlace;', '']],
  },
  {
    name: 'move-leftovers',
    what: 'a recovered shard keeps the items of keys that have left it',
    edits: [['server/shards/migration/planner.js', 'foreignRanges(recovered)', '[]']],
  },
  {
    name: 'move-past-flush',
    what: 'a piece that moves during a flush_all keeps its items',
    edits: [['server/keystore/state-machine.js', 'if (flush < this.#flushes.done)', 'if (false)']],
  },
  {
    name: 'move-old-lifetime',
    what: 'items that move are told to expire by the log time of the shard that they come from',
    edits: [
      [
        'server/shards/migration/migrator.js',
        'expiresAtMs === 0 ? 0 : expiresAtMs - machine.timeMs',
        'expiresAtMs',
      ],
      ['server/keystore/state-machine.js', 'leftMs === 0 ? 0 : this.#timeMs + leftMs', 'leftMs'],
    ],
  },
  {
    name: 'move-recovered-owner',
    what: 'a shard that was recovered from old data takes the keys for its own that it had then',
    edits: [
      ['protocol/cluster/shard-map.js', 'if (moves?.isUnsure)\n        return [];', ''],
      ['protocol/cluster/shard-map.js', 'if (moves.isUnsure)\n        return false;', ''],
    ],
  },
  {
    name: 'log-time-by-wall-clock',
    what: 'a new leader takes the wall clocks of the voters for log time',
    edits: [
      ['server/raft/raft.js', 'wallMs: this.logTimeMs, clockMs', 'wallMs: this.#wallMs, clockMs'],
      [
        'server/raft/raft.js',
        'this.#handlePollAnswer(this.id, true, this.logTimeMs)',
        'this.#handlePollAnswer(this.id, true, this.#wallMs)',
      ],
    ],
  },
  {
    name: 'hasty-candidate',
    what: 'a candidate waits no longer for votes where disks are slow',
    edits: [
      ['server/raft/raft.js', 'DISK_DELAY_FACTOR * (this.#nowMs - this.#savingSinceMs)', '0'],
      ['server/raft/raft.js', 'Math.min(VOTE_BACKOFF_MAX, 2 * this.#voteBackoff)', '1'],
    ],
  },
  {
    name: 'slow-is-silent',
    what: 'followers that are writing, or have a long value coming in, count as silent',
    edits: [['server/raft/raft.js', 'if (message.busy !== undefined) {', 'if (false) {']],
  },
  {
    name: 'forgotten-vote',
    what: 'the term is written to disk before a vote is given, the vote is not',
    edits: [['server/log/vote-file.js', "vote || '-'", "'-'"]],
  },
  {
    name: 'outcome-forgotten',
    what: 'the outcomes of runs are forgotten before their sender has heard them',
    edits: [['server/keystore/sessions.js', 'Math.min(run.heard, session.run)', 'session.run']],
  },
  {
    name: 'session-left-out',
    what: 'sessions are in no keystore file and no snapshot',
    edits: [['server/snapshots/keystore-files.js', 'header, view, sessions,', 'header, view, [],']],
  },
  {
    name: 'run-twice',
    what: 'a run that was sent again is applied again',
    edits: [['server/keystore/sessions.js', 'if (run.run <= session.run) {', 'if (false) {']],
  },
  {
    name: 'number-twice',
    what: "a client's write that was sent again is applied again",
    edits: [
      [
        'server/keystore/sessions.js',
        'if (known)\n            return known',
        'if (false)\n            return known',
      ],
    ],
  },
  {
    name: 'number-after-end',
    what: "a late copy of a client's write is applied though its outcome was heard",
    edits: [['server/keystore/sessions.js', 'if (number <= session.heard)', 'if (false)']],
  },
  {
    name: 'run-overtakes',
    what: 'a run is applied though one before it is missing',
    edits: [['server/keystore/sessions.js', 'if (run.run > session.run + 1)', 'if (false)']],
  },
  {
    name: 'old-leader-believed',
    what: 'an old leader that has no room is believed though another one may have the run',
    edits: [['server/requests/outbox.js', 'if (write.openCount === 1)', 'if (true)']],
  },
  {
    name: 'ack-before-sync',
    what: 'an entry is acknowledged before it is durable',
    edits: [
      [
        'server/log/log-store.js',
        'this.#durable.write(all, offset)',
        'this.#newest.write(all, offset)',
      ],
    ],
  },
  {
    name: 'earlier-term-commit',
    what: "an earlier term's entry is committed by counting",
    edits: [['server/raft/raft.js', '|| this.log.termAt(index) !== this.#term)', ')']],
  },
  {
    name: 'blind-truncation',
    what: 'an append cuts the log behind it even where it agrees',
    edits: [
      [
        'server/raft/raft.js',
        'if (this.log.termAt(entry.index) === entry.term)\n                    continue;',
        '',
      ],
    ],
  },
  {
    name: 'stale-read',
    what: 'a leader serves reads without asking whether it still leads',
    edits: [
      [
        'server/raft/read-rounds.js',
        'if (!this.#inFlight || round < this.#inFlight.round)',
        'if (!this.#inFlight)',
      ],
    ],
  },
  {
    name: 'read-before-noop',
    what: 'a read index from before an entry of the own term is committed',
    edits: [['server/raft/raft.js', 'if (this.#hasCommittedOwn) {', 'if (true) {']],
  },
  {
    // Seeds hardly ever find it, as it takes more than three voters: the script read_follower_five holds the rule.
    name: 'asker-is-enough',
    what: "a follower's question for a read index confirms its leader without a quorum",
    edits: [
      [
        'server/raft/raft.js',
        'if (isConfirmed && this.#hasCommittedOwn)',
        'if (this.#hasCommittedOwn)',
      ],
    ],
  },
  {
    name: 'asker-before-noop',
    what: "a follower's question is answered before an entry of the leader's own term is committed",
    edits: [
      ['server/raft/raft.js', 'if (isConfirmed && this.#hasCommittedOwn)', 'if (isConfirmed)'],
    ],
  },
  {
    name: 'chunk-kept',
    what: 'a write that waits for a leader keeps the memory it was read into',
    edits: [['server/requests/forwarder.js', 'command: Buffer.from(command),', 'command,']],
  },
  {
    name: 'config-on-uncommitted',
    what: 'a membership change while the one before it is not committed',
    edits: [
      [
        'server/raft/raft.js',
        'if (!this.#hasCommittedOwn || currentIndex > this.log.commitIndex)',
        'if (!this.#hasCommittedOwn)',
      ],
    ],
  },
  {
    name: 'reply-before-apply',
    what: 'a write is answered when it is proposed',
    edits: [
      [
        'server/requests/proposals.js',
        'this.#proposals.set(index, { term, writes: [write], commandCount: write.count });',
        "this.#settle(write, { kind: 'applied', reply: 'STORED', index });",
      ],
    ],
  },
  {
    name: 'sets-before-apply',
    what: 'sets that came together are answered when they are proposed',
    edits: [
      [
        'server/replica/replica.js',
        'this.#proposals.trackOwn(id, waiter);',
        "this.#forwarder.tell(waiter, { kind: 'applied', reply: 'STORED', index: id.index });",
      ],
    ],
  },
  {
    name: 'sets-miscounted',
    what: 'sets that came together count as one where the replies of an entry are given out',
    edits: [['server/requests/proposals.js', '++commandCount < write.count', 'false']],
  },
  {
    name: 'sets-uncounted',
    what: 'sets that came together count as one where an entry may take no more',
    edits: [
      [
        'server/replica/parts.js',
        'writer.extendEntry(entry, command, count)',
        'writer.extendEntry(entry, command, 1)',
      ],
    ],
  },
  {
    name: 'joins-late',
    what: 'a command joins an entry that is on its way to disks already',
    edits: [
      [
        'server/raft/raft.js',
        'this.#newEntries = [];\n            this.#close();',
        'this.#newEntries = [];',
      ],
      ['server/raft/raft.js', 'if (entries.at(-1) === this.#openEntry)', 'if (false)'],
    ],
  },
  {
    name: 'learner-counts',
    what: 'a learner counts toward the quorum',
    edits: [
      [
        'server/raft/config.js',
        'config.members.filter((member) => member.voter)',
        'config.members',
      ],
    ],
  },
  {
    name: 'evicted-voter',
    what: 'a voter that was removed still counts',
    edits: [
      [
        'server/raft/raft.js',
        'if (!memberOf(this.config, id))\n                this.#progress.delete(id);',
        '',
      ],
      [
        'server/raft/raft.js',
        '#maybeCommit() {\n        const index = quorumValue(this.config, (id) => id === this.id ? this.log.stableIndex : (this.#progress.get(id)?.matchIndex ?? 0));',
        '#maybeCommit() {\n        const counted = [...this.#progress].filter(([id]) => memberOf(this.config, id)?.voter !== false).map(([, { matchIndex }]) => matchIndex);\n        const index = [...counted, this.log.stableIndex].sort((a, b) => b - a)[Math.floor(voterIds(this.config).length / 2)] ?? 0;',
      ],
    ],
  },
  {
    name: 'seal-left-loose',
    what: 'a batch is written behind a seal that nothing has made durable',
    edits: [['server/log/log-store.js', 'const loose = this.#looseSeal;', 'const loose = null;']],
  },
  {
    name: 'room-over-entries',
    what: 'a batch is written where room is still being made, and is lost under it',
    edits: [
      [
        'server/log/preallocation.js',
        'return this.#making !== null && end > this.#end;',
        'return false;',
      ],
    ],
  },
  {
    name: 'memory-too-soon',
    what: "the log's memory is used again while entries that stand in it are still needed",
    edits: [['server/log/log-memory.js', 'lastIndex >= firstIndex', 'false']],
  },
  {
    name: 'torn-record',
    what: 'a torn record is taken as whole',
    edits: [
      [
        'server/log/record.js',
        'if (crc32Of(bytes, bodyStart, end, headerCrc) !== crc)',
        'if (false)',
      ],
    ],
  },
  {
    name: 'old-log-elected',
    what: 'votes are given to logs that are behind',
    edits: [
      [
        'server/raft/raft-log.js',
        'return isUpToDate(id, furthest(this.last, this.owed));',
        'return true;',
      ],
    ],
  },
  {
    name: 'gap-accepted',
    what: 'an append is taken though the entry before it does not match',
    edits: [
      [
        'server/raft/raft.js',
        'if (!this.log.matches(prev))',
        'if (prev.index > this.log.lastIndex)',
      ],
    ],
  },
  {
    name: 'copy-trusted',
    what: 'a server whose data directory was copied votes without being confirmed',
    edits: [['server/member.js', 'if (why === null)', 'if (true)']],
  },
  {
    name: 'page-cache-trusted',
    what: 'what is readable at a start is taken for durable',
    edits: [['server/log/log-store.js', 'this.#resume(unsealedFirst)', 'this.#resume(null)']],
  },
  {
    name: 'time-goes-back',
    what: 'log time starts from what the voters take for it, whatever the log says',
    edits: [
      ['server/raft/raft.js', 'Math.max(this.log.lastTimeMs, medianMs)', 'medianMs'],
      [
        'server/raft/raft.js',
        'return Math.max(this.log.lastTimeMs, this.#logTime.at(this.#passedMs));',
        'return this.#logTime.at(this.#passedMs);',
      ],
    ],
  },
  {
    // Since members know sessions seeds hardly ever find it: node.test.ts holds the rule.
    name: 'overtaking',
    what: 'a write overtakes one of its connection that waits to be sent again',
    edits: [['server/requests/forwarder.js', 'if (waitingCount > 0)', 'if (false)']],
  },
  {
    // Seeds hardly ever find it: log-store.test.ts holds the rule, in many tests.
    name: 'forgotten-debt',
    what: 'a log that damage cut short forgets that it had more',
    edits: [
      [
        'server/log/log-store.js',
        'this.#repairTarget = scanned.owed;',
        'this.#repairTarget = NO_ENTRY;',
      ],
    ],
  },
  {
    name: 'not-alone',
    what: 'a segment is begun while a batch is on its way to the one before',
    edits: [['server/log/log-store.js', 'while (this.#isWriting)', 'while (false)']],
  },
  {
    // Seeds hardly ever find it: the script snapshot holds the rule.
    name: 'unheard-snapshot',
    what: 'a snapshot that is no news is not acknowledged',
    edits: [
      ['server/raft/raft.js', 'this.#isAckDue = true;\n        const isHere', 'const isHere'],
    ],
  },
  {
    name: 'cut-too-far',
    what: 'the log is cut to what the next keystore file will hold',
    edits: [
      [
        'server/snapshots/keystore-files.js',
        'this.bytes = await writeKeystore(',
        'raft.compact(store.cutTo(index));\n            this.bytes = await writeKeystore(',
      ],
    ],
  },
  {
    name: 'forgotten-flush',
    what: 'a keystore file does not bring back a flush_all that is pending',
    edits: [
      ['server/keystore/state-machine.js', 'this.#flushAtMs = flushAtMs;', 'this.#flushAtMs = 0;'],
    ],
  },
  {
    name: 'incr-where-asked',
    what: 'the server that is asked to increment adds, and sets what came of it',
    edits: [
      [
        'server/memcached/connection.js',
        'this.store.write(command, slot);',
        `const [verb, key, delta] = command.toString('latin1').trimEnd().split(' ');
        const held = verb === 'incr' && !meta ? this.store.localView.itemsFor(key)?.get(key) : undefined;
        const sum = held && String(BigInt(String(held.value).trim()) + BigInt(delta));
        const set = held && Buffer.from(\`set \${key} \${held.flags} 0 \${sum.length}\\r\\n\${sum}\\r\\n\`);
        slot.sum = sum;
        this.store.write(set ?? command, slot);`,
      ],
      [
        'server/memcached/connection.js',
        'const line = replyLine(outcome);\n        if (',
        "const line = slot.sum && outcome.kind === 'applied' ? slot.sum : replyLine(outcome);\n        if (",
      ],
    ],
  },
  {
    name: 'unlogged-touch',
    what: 'a get and touch touches nothing but the reply',
    edits: [
      [
        'server/memcached/touching-reads.js',
        'change: after === undefined ? null : canonicalGet(key, options)',
        'change: null',
      ],
    ],
  },
  {
    name: 'win-twice',
    what: 'who wins is told from what the item was when it was asked for',
    edits: [
      [
        'server/memcached/read-queue.js',
        'part.reply = outcome.item ?? null;',
        'part.reply = outcome.item ? { ...outcome.item, marks: part.reply?.marks ?? outcome.item.marks } : null;',
      ],
    ],
  },
  {
    name: 'append-keeps-unique',
    what: 'what was appended to keeps its cas unique',
    edits: [
      [
        'server/keystore/state-machine.js',
        'const joined = { ...item, flags,',
        'const joined = { ...item, casUnique: current.casUnique, flags,',
      ],
    ],
  },
  {
    name: 'neighbours-unique',
    what: 'in the binary protocol a set of a group is answered with the cas unique of the one before it',
    edits: [
      [
        'protocol/memcached/binary-replies.js',
        'let cas = lastUnique - packets.length;',
        'let cas = lastUnique - packets.length - (packets.length > 1 ? 1 : 0);',
      ],
    ],
  },
  {
    name: 'failed-get-missed',
    what: 'in the binary protocol a get that failed is answered as one that found nothing',
    edits: [
      [
        'protocol/memcached/binary-replies.js',
        'export function failurePacket(packet, failure) {',
        `export function failurePacket(packet, failure) {
    if (packet.opcode === OPCODE.get && failure !== 'NOT_FOUND') return missPacket(packet);`,
      ],
    ],
  },
  {
    name: 'quiet-failure',
    what: 'in the binary protocol a quiet write that failed is not answered, as if it had succeeded',
    edits: [
      [
        'protocol/memcached/binary-replies.js',
        'return errorPacket(packet, status, why);',
        "return packet.isQuiet ? '' : errorPacket(packet, status, why);",
      ],
    ],
  },
  // Of leases some rules are held by scripts in test/testdata/raft alone, as hundreds of seeds did not
  // show where they were broken: lease_counts, lease_conflict, lease_config, lease_uncommitted,
  // lease_same_term and lease_owing.
  {
    name: 'lease-too-long',
    what: 'a lease is longer than voters withhold their votes',
    edits: [['server/raft/lease.js', '(1 - CLOCK_RATE_MARGIN)', '1.5']],
  },
  {
    name: 'lease-without-margin',
    what: 'a lease is as long as voters withhold their votes, whose clocks may run faster',
    edits: [['server/raft/lease.js', '(1 - CLOCK_RATE_MARGIN)', '1']],
  },
  {
    name: 'lease-from-answer',
    what: 'a lease runs from the answer of a quorum, not from the sending',
    edits: [
      ['server/raft/lease.js', 'confirmed(round) {', 'confirmed(round, monotonicMs, wallMs) {'],
      [
        'server/raft/lease.js',
        'this.#since = this.#sent.shift()?.at ?? null;',
        'this.#sent.shift();\n            this.#since = { monotonicMs, wallMs };',
      ],
      [
        'server/raft/raft.js',
        'this.#lease.confirmed(round);',
        'this.#lease.confirmed(round, this.#nowMs, this.#wallMs);',
      ],
    ],
  },
  {
    name: 'lease-by-one-clock',
    what: 'a lease goes by the monotonic clock alone, which stands still in a machine that is suspended',
    edits: [['server/raft/lease.js', ' && this.#covers(wallMs - since.wallMs)', '']],
  },
  {
    name: 'lease-through-handover',
    what: 'a leader that hands over keeps its lease',
    edits: [
      [
        'server/raft/raft.js',
        "if (this.#role !== 'leader' || this.#transfer)",
        "if (this.#role !== 'leader')",
      ],
    ],
  },
  {
    name: 'lease-before-noop',
    what: 'a new leader has a lease before an entry of its own term is committed',
    edits: [
      [
        'server/raft/raft.js',
        'if (!this.#hasCommittedOwn || configIndex > log',
        'if (configIndex > log',
      ],
      ['server/raft/raft.js', 'Math.max(this.#firstIndex, configIndex)', 'configIndex'],
    ],
  },
  {
    name: 'promise-lost-at-start',
    what: 'a voter that was started again does not withhold its vote',
    edits: [['server/raft/raft.js', 'if (this.#keepsPromises)\n', 'if (false)\n']],
  },
  {
    name: 'promise-lost-at-close',
    what: "a voter stops withholding its vote when the leader's connection closes",
    edits: [
      [
        'server/raft/raft.js',
        'this.#leaderContactId && !this.#keepsPromises',
        'this.#leaderContactId',
      ],
    ],
  },
  {
    name: 'promise-lost-on-standing',
    what: 'a voter that withholds its vote from others stands itself',
    edits: [
      ['server/raft/raft.js', 'if (this.#keepsPromises && this.#isWithholding) {', 'if (false) {'],
    ],
  },
]

/**
 * @param compiled The compiled tree.
 * @returns the files under its src that the bug changes, with the bug in them.
 * @throws Error where it does not fit the code any more.
 */
export function withBug({ name, edits }: Canary, compiled: string): Map<string, string> {
  const files = new Map<string, string>()
  for (const [file, find, replace] of edits) {
    const text = files.get(file) ?? readFileSync(join(compiled, 'src', file), 'utf8')
    const count = text.split(find).length - 1
    if (count !== 1)
      throw new Error(`${name}: ${JSON.stringify(find)} stands ${count} times in ${file}`)
    const changed = text.replace(find, () => replace)
    files.set(file, changed)
  }
  return files
}

/**
 * Copies the compiled tree and plants the bug in the copy.
 * @returns the copy's path.
 */
export function plant(canary: Canary, compiled: string): string {
  const planted = join(compiled, '.bugs', canary.name)
  rmSync(planted, { recursive: true, force: true })
  mkdirSync(planted, { recursive: true })
  for (const folder of ['src', 'test']) {
    cpSync(join(compiled, folder), join(planted, folder), { recursive: true })
  }
  for (const [file, text] of withBug(canary, compiled)) {
    writeFileSync(join(planted, 'src', file), text)
  }
  return planted
}

/** Bugs in elections, replication and log time. */
import type { Bugs } from '../plant.ts'

export const RAFT_BUGS: Bugs = {
  'log-time-by-wall-clock': {
    what: "a new leader uses the voters' wall clocks as log time",
    plan: ['cheap', 'few faults', 'set clocks', 'no readers'],
    edit: [
      'server/raft/raft.ts',
      'wallMs: this.logTimeMs, clockMs',
      'wallMs: this.#wallMs, clockMs',
    ],
    moreEdits: [
      [
        'server/raft/raft.ts',
        'granted: true, timeMs: this.logTimeMs',
        'granted: true, timeMs: this.#wallMs',
      ],
    ],
  },
  'earlier-term-commit': {
    what: "an earlier term's entry is committed by counting replicas",
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'a leader commits its own',
    edit: ['server/raft/raft.ts', '|| this.log.termAt(index) !== this.#term)', ')'],
  },
  'blind-truncation': {
    what: 'an append truncates the log even without a conflict',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'no process ends by itself',
    edit: ['server/raft/raft.ts', 'if (this.log.termAt(entry.index) === entry.term) continue', ''],
  },
  'stale-read': {
    what: 'a leader serves reads without confirming its leadership',
    plan: ['cheap', 'readers', 'no leases'],
    edit: [
      'server/raft/read-rounds.ts',
      'if (!this.#inFlight || round < this.#inFlight.round)',
      'if (!this.#inFlight)',
    ],
  },
  'read-before-noop': {
    what: 'a leader issues a read index before committing an entry of its term',
    plan: ['followers'],
    edit: ['server/raft/raft.ts', 'if (this.#hasCommittedOwn) {', 'if (true) {'],
  },
  'config-on-uncommitted': {
    what: 'a membership change starts before the previous one is committed',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'one membership change at a time',
    edit: [
      'server/raft/raft.ts',
      'if (!this.#hasCommittedOwn || currentIndex > this.log.commitIndex)',
      'if (!this.#hasCommittedOwn)',
    ],
  },
  'joins-late': {
    what: 'a command is added to an entry that is already being written',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'no valid message is rejected',
    edit: ['server/raft/raft.ts', '#hold.reset()\n      this.#close()', '#hold.reset()'],
    moreEdits: [['server/raft/raft.ts', 'if (entries.at(-1) === this.#openEntry)', 'if (false)']],
  },
  'learner-counts': {
    what: 'a learner counts toward the quorum',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edit: [
      'server/raft/config.ts',
      'config.members.filter((member) => member.voter)',
      'config.members',
    ],
  },
  'evicted-voter': {
    what: 'a voter that was removed still counts',
    plan: ['cheap', 'removal', 'no readers', 'no cache mode'],
    edit: ['server/raft/raft.ts', 'if (!memberOf(this.config, id)) this.#progress.delete(id)', ''],
    moreEdits: [
      [
        'server/raft/raft.ts',
        'const storedIndex = quorumValue(',
        `const counted = [...this.#progress].filter(([id]) => memberOf(this.config, id)?.voter !== false).map(([, { matchIndex }]) => matchIndex)
        const storedIndex = [...counted, this.log.stableIndex].sort((a, b) => b - a)[Math.floor(voterIds(this.config).length / 2)] ?? 0
        quorumValue(`,
      ],
    ],
  },
  'gap-accepted': {
    what: 'an append is accepted although the preceding entry does not match',
    plan: ['cheap', 'readers', 'no cache mode'],
    edit: [
      'server/raft/raft.ts',
      'if (!this.log.matches(prev))',
      'if (prev.index > this.log.lastIndex)',
    ],
  },
  'voter-leads': {
    what: 'a voter takes the vote that it grants for its own election',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'one leader a term',
    edit: [
      'server/raft/raft.ts',
      'this.#vote = message.from',
      'this.#vote = this.id; this.#becomeLeader()',
    ],
  },
  'vote-broadcast': {
    what: 'a vote is sent to all other voters',
    plan: ['cheap', 'no cache mode', 'no readers', 'over two servers'],
    trips: 'one vote a term',
    edit: [
      'server/raft/raft.ts',
      'this.#answerVote(message.from, granted)',
      'for (const id of voterIds(this.config)) if (id !== this.id) this.#answerVote(id, granted)',
    ],
  },
  'lease-endless': {
    what: 'a lease lasts for a hundred election timeouts',
    plan: ['cheap', 'leases', 'hidden leader', 'over two servers'],
    trips: 'nobody leads beside a lease',
    edit: ['server/raft/lease.ts', '(1 - CLOCK_RATE_MARGIN)', '100'],
  },
  'entry-restamped': {
    what: 'a follower changes the time of a configuration entry',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'committed entries never change',
    edit: [
      'server/raft/raft.ts',
      'const { prev, entries } = message',
      "const { prev } = message; const entries = message.entries.map((each) => each.config ? this.#createEntry(each, each.timeMs + 1, { kind: 'config', config: each.config }) : each)",
    ],
  },
  'entry-by-wall-clock': {
    what: "an entry has the time of the leader's wall clock",
    plan: ['cheap', 'no cache mode', 'no readers', 'wall clock jump'],
    trips: 'log time never goes back',
    edit: [
      'server/raft/raft.ts',
      '(id, this.logTimeMs, payload)',
      '(id, Math.floor(this.#wallMs), payload)',
    ],
  },
  'any-log-elected': {
    what: 'every log counts as up to date',
    plan: ['cheap', 'no cache mode', 'no readers', 'over two servers'],
    trips: 'nobody without a committed entry can be elected',
    edit: [
      'server/raft/term-runs.ts',
      'export function isUpToDate(',
      'export const isUpToDate = () => true; function unused(',
    ],
  },
  'lease-unapplied': {
    what: 'a leader with a lease reads although it applies each entry late',
    plan: ['cheap', 'leases'],
    trips: 'a lease serves what is newest',
    edit: ['server/read/read-policy.ts', 'return isApplied ?', 'return true ?'],
    moreEdits: [
      [
        'server/raft/raft.ts',
        'this.log.commitIndex <= this.log.appliedIndex',
        'this.log.commitIndex <= this.log.appliedIndex + this.holdsLease(this.#nowMs, this.#wallMs)',
      ],
    ],
  },
  'voters-added-together': {
    what: 'the first promotion adds two voters',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'one vote changes at a time',
    edit: [
      'server/raft/raft.ts',
      "return this.#appendAsLeader({ kind: 'config', config })",
      "const members = [...config.members, { ...config.members[0], id: '00000000', sport: 1, voter: true }]; return this.#appendAsLeader({ kind: 'config', config: voterCount(config) === 2 ? { ...config, members } : config })",
    ],
  },
  'hello-padded': {
    what: 'the first hello is followed by 64 MiB',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'bounded queues',
    edit: [
      'server/peers/peers.ts',
      'stream.writeAll(buffers)',
      'stream.writeAll(buffers); globalThis.padded ??= [stream.write(Buffer.alloc(2 ** 26)), stream.destroy()]',
    ],
  },
  'follower-commits-late': {
    what: 'a follower stays one entry behind the commit index',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'replicas agree once faults are over',
    edit: ['server/raft/raft.ts', '#commitTo(index: number): void {', '#commitTo(index) { index--'],
  },
  'leader-restless': {
    what: 'a leader transfers its leadership for no reason',
    plan: ['general', 'slow hardware', 'no shards', 'no readers'],
    trips: 'a leader goes on once faults are over',
    edit: [
      'server/raft/raft.ts',
      'const commitIndex = Math.min(this.log.commitIndex, progress.matchIndex)',
      'const commitIndex = Math.min(this.log.commitIndex, progress.matchIndex); if ((this.beats = (this.beats ?? 0) + 1) % 64 === 0) this.transferLeadership()',
    ],
  },
}

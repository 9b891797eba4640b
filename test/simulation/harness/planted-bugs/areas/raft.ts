/** Bugs in elections, replication and log time. */
import type { Bugs } from '../plant.ts'

export const RAFT_BUGS: Bugs = {
  'log-time-by-wall-clock': {
    what: "a new leader uses the voters' wall clocks as log time",
    plan: ['cheap', 'few faults', 'set clocks', 'no readers'],
    edits: [
      ['server/raft/raft.js', 'wallMs: this.logTimeMs, clockMs', 'wallMs: this.#wallMs, clockMs'],
      [
        'server/raft/raft.js',
        'this.#handlePollAnswer(this.id, true, this.logTimeMs)',
        'this.#handlePollAnswer(this.id, true, this.#wallMs)',
      ],
    ],
  },
  'earlier-term-commit': {
    what: "an earlier term's entry is committed by counting replicas",
    plan: ['cheap', 'no cache mode', 'no readers'],
    edits: [['server/raft/raft.js', '|| this.log.termAt(index) !== this.#term)', ')']],
  },
  'blind-truncation': {
    what: 'an append truncates the log even without a conflict',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edits: [
      [
        'server/raft/raft.js',
        'if (this.log.termAt(entry.index) === entry.term)\n                    continue;',
        '',
      ],
    ],
  },
  'stale-read': {
    what: 'a leader serves reads without confirming its leadership',
    plan: ['cheap', 'readers', 'no leases'],
    edits: [
      [
        'server/raft/read-rounds.js',
        'if (!this.#inFlight || round < this.#inFlight.round)',
        'if (!this.#inFlight)',
      ],
    ],
  },
  'read-before-noop': {
    what: 'a leader issues a read index before committing an entry of its term',
    plan: ['followers'],
    edits: [['server/raft/raft.js', 'if (this.#hasCommittedOwn) {', 'if (true) {']],
  },
  'config-on-uncommitted': {
    what: 'a membership change starts before the previous one is committed',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edits: [
      [
        'server/raft/raft.js',
        'if (!this.#hasCommittedOwn || currentIndex > this.log.commitIndex)',
        'if (!this.#hasCommittedOwn)',
      ],
    ],
  },
  'joins-late': {
    what: 'a command is added to an entry that is already being written',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edits: [
      [
        'server/raft/raft.js',
        'this.#hold.reset();\n            this.#close();',
        'this.#hold.reset();',
      ],
      ['server/raft/raft.js', 'if (entries.at(-1) === this.#openEntry)', 'if (false)'],
    ],
  },
  'learner-counts': {
    what: 'a learner counts toward the quorum',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edits: [
      [
        'server/raft/config.js',
        'config.members.filter((member) => member.voter)',
        'config.members',
      ],
    ],
  },
  'evicted-voter': {
    what: 'a voter that was removed still counts',
    plan: ['cheap', 'removal', 'no readers', 'no cache mode'],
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
  'gap-accepted': {
    what: 'an append is accepted although the preceding entry does not match',
    plan: ['cheap', 'readers', 'no cache mode'],
    edits: [
      [
        'server/raft/raft.js',
        'if (!this.log.matches(prev))',
        'if (prev.index > this.log.lastIndex)',
      ],
    ],
  },
}

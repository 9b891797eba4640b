/** Bugs in how servers start, join, stop and leave. */
import type { Bugs } from '../plant.ts'

export const MEMBER_BUGS: Bugs = {
  'token-demoted-deadlock': {
    what: 'a demoted voter does not campaign, although it may have the only copy of its demotion',
    plan: ['token', 'leave'],
    edits: [['server/raft/raft.js', '#isLosingVote(id) {', '#isLosingVote(id) { return false;']],
  },
  'token-stop-keeps-vote': {
    what: 'a stopping voter gives its vote only to a standby',
    plan: ['token', 'scaling in'],
    edits: [
      ['server/members/membership.js', 'this.#scalingIn(learners)', 'this.#stopping(learners)'],
    ],
  },
  'token-stop-exits-early': {
    what: 'a stopping voter exits before its demotion is committed',
    plan: ['token', 'scaling in'],
    edits: [['server/members/vote-transfer.js', 'members.transferVotes()', 'true']],
  },
  'token-stop-below-three': {
    what: 'stopping voters are demoted until two voters are left',
    plan: ['token', 'shutdown and return'],
    edits: [['server/members/membership.js', 'this.#voters.length === FLOOR_MAX', 'false']],
  },
  'token-stop-regains-vote': {
    what: 'a server that exits slowly is promoted again',
    plan: ['token', 'scaling in'],
    edits: [['server/members/members.js', 'if (!rules.hasToken)', 'if (true)']],
  },
  'token-stop-unrecorded': {
    what: 'a restarted leader takes a machine that has shut down for lost',
    plan: ['token', 'scaling in'],
    edits: [['server/members/members.js', 'stopped.amend(byRules)', 'byRules']],
  },
  'token-stop-never-ends': {
    what: 'a restarted server still counts as stopping, and gets no vote',
    plan: ['token', 'shutdown and return'],
    edits: [['server/members/stopped-members.js', 'lifeOf(id) ?? announced', 'announced']],
  },
  'token-two-voters': {
    what: 'a removal leaves a token cluster with two voters',
    plan: ['token', 'leave'],
    edits: [['server/members/membership.js', 'if (members.length > 2)', 'if (true)']],
  },
  'token-unfit-voter-counts': {
    what: 'a voter that cannot store writes counts toward the machines that may fail',
    plan: ['token', 'breakage'],
    edits: [['admin/tolerance.js', 'spareVoters(voters.length, unfit.length)', 'spare']],
  },
  'token-wait-unanswered': {
    what: 'a stopping voter goes on waiting although no leader answers',
    plan: ['token', 'shutdown and return', 'over three servers'],
    edits: [['server/members/vote-transfer.js', 'unanswered: 5', 'unanswered: Infinity']],
  },
  'token-wait-unbounded': {
    what: 'a stopping voter waits for as long as a leader answers',
    plan: ['token', 'shutdown and return', 'over three servers'],
    edits: [['server/members/vote-transfer.js', 'total: 12', 'total: Infinity']],
  },
  'token-stopping-leads': {
    what: 'leadership goes to a server that is stopping',
    plan: ['token', 'overlapping shutdowns'],
    edits: [['server/replica/wiring/group.js', 'hasToken && stopped.has(id)', 'false']],
  },
  'token-dead-keep-votes': {
    what: 'dead voters keep their votes while the quorum depends on a stopping voter',
    plan: ['token', 'shutdown after deaths'],
    edits: [['server/members/membership.js', 'return silent ?', 'return false ?']],
  },
  'token-removed-returns': {
    what: 'a restart revives a removed member',
    plan: ['token', 'leave'],
    edits: [['server/log/directory-marks.js', '.includes(REMOVED_MARKER)', '.includes(null)']],
  },
  'token-restart-waits': {
    what: 'a sole voter with a learner waits for an election timeout',
    plan: ['token', 'two servers'],
    edits: [
      [
        'server/lifecycle/member-state.js',
        'voterCount(config) === 1',
        'config.members.length === 1',
      ],
    ],
  },
  'silent-loading': {
    what: 'a server registers with load balancers only after it has loaded its data',
    plan: ['cheap', 'few faults', 'slow loading', 'no readers'],
    edits: [
      [
        'server/discovery/balancer-link.js',
        'const isNew = server.cluster === null',
        'if (server.isLoading) return; const isNew = server.cluster === null',
      ],
    ],
  },
}

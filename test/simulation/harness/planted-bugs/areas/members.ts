/** Bugs in how servers start, join, stop and leave. */
import type { Bugs } from '../plant.ts'

export const MEMBER_BUGS: Bugs = {
  'token-demoted-deadlock': {
    what: 'a demoted voter does not campaign, although it may have the only copy of its demotion',
    plan: ['token', 'leave'],
    edit: [
      'server/raft/raft.ts',
      '#isLosingVote(id: ServerId): boolean {',
      '#isLosingVote(id) { return false',
    ],
  },
  'token-stop-keeps-vote': {
    what: 'a stopping voter gives its vote only to a standby',
    plan: ['token', 'scaling in'],
    trips: 'machines that shut down take no majority with them',
    edit: ['server/members/membership.ts', 'this.#scalingIn(learners)', 'this.#stopping(learners)'],
  },
  'token-stop-exits-early': {
    what: 'a stopping voter exits before its demotion is committed',
    plan: ['token', 'scaling in'],
    edit: ['server/members/vote-transfer.ts', 'members.transferVotes()', 'true'],
  },
  'token-stop-below-three': {
    what: 'stopping voters are demoted until two voters are left',
    plan: ['token', 'shutdown and return'],
    trips: 'shutdowns leave three voters',
    edit: ['server/members/membership.ts', 'this.#voters.length === FLOOR_MAX', 'false'],
  },
  'token-stop-regains-vote': {
    what: 'a server that exits slowly is promoted again',
    plan: ['token', 'scaling in'],
    edit: ['server/members/members.ts', 'if (!rules.hasToken)', 'if (true)'],
  },
  'token-stop-unrecorded': {
    what: 'a restarted leader takes a machine that has shut down for lost',
    plan: ['token', 'scaling in'],
    trips: 'a machine that has shut down is forgotten',
    edit: ['server/members/members.ts', 'stopped.amend(byRules)', 'byRules'],
  },
  'token-stop-never-ends': {
    what: 'a restarted server still counts as stopping, and gets no vote',
    plan: ['token', 'shutdown and return'],
    edit: ['server/members/stopped-members.ts', 'lifeOf(id) ?? announced', 'announced'],
  },
  'token-two-voters': {
    what: 'a removal leaves a token cluster with two voters',
    plan: ['token', 'leave'],
    edit: ['server/members/membership.ts', 'if (members.length > 2)', 'if (true)'],
  },
  'token-wait-unanswered': {
    what: 'a stopping voter goes on waiting although no leader answers',
    plan: ['token', 'shutdown and return', 'over three servers'],
    trips: 'a stop is bounded',
    edit: ['server/members/vote-transfer.ts', 'unanswered: 5', 'unanswered: Infinity'],
  },
  'token-wait-unbounded': {
    what: 'a stopping voter waits for as long as a leader answers',
    plan: ['token', 'shutdown and return', 'over three servers'],
    edit: ['server/members/vote-transfer.ts', 'total: 12', 'total: Infinity'],
  },
  'token-stopping-leads': {
    what: 'leadership goes to a server that is stopping',
    plan: ['token', 'overlapping shutdowns'],
    trips: 'leadership goes to a server that stays',
    edit: ['server/replica/wiring/group.ts', 'hasToken && stopped.has(id)', 'false'],
  },
  'token-dead-keep-votes': {
    what: 'dead voters keep their votes while the quorum depends on a stopping voter',
    plan: ['token', 'shutdown after deaths'],
    edit: ['server/members/membership.ts', 'return silent ?', 'return false ?'],
  },
  'token-removed-returns': {
    what: 'a restart revives a removed member',
    plan: ['token', 'leave'],
    trips: 'a removed member stays out',
    edit: ['server/log/directory-marks.ts', '.includes(REMOVED_MARKER)', '.includes(null)'],
  },
  'token-restart-waits': {
    what: 'a sole voter with a learner waits for an election timeout',
    plan: ['token', 'two servers', 'slowed timing', 'no leases', 'no join'],
    trips: 'two machines are as available as one',
    edit: [
      'server/lifecycle/member-state.ts',
      'voterCount(config) === 1',
      'config.members.length === 1',
    ],
  },
  'silent-loading': {
    what: 'a server registers with load balancers only after it has loaded its data',
    plan: ['cheap', 'few faults', 'slow loading', 'no readers'],
    trips: 'no second cluster forms',
    edit: [
      'server/discovery/balancer-link.ts',
      'const isNew = server.cluster === null',
      'if (server.isLoading) return; const isNew = server.cluster === null',
    ],
  },
  'problem-invented': {
    what: 'the diagnosis always names a problem',
    plan: ['cheap', 'no cache mode', 'no readers', 'two servers', 'no deep pipelines'],
    trips: 'a healed cluster has no problem',
    edit: [
      'admin/diagnosis.ts',
      '...openPorts(observation),',
      "problem('clusterKeyMismatch', 'planted'),",
    ],
  },
  'refusals-undiagnosed': {
    what: 'a leader refuses all writes, and reports no problem',
    plan: [
      'cheap',
      'no cache mode',
      'no readers',
      'two servers',
      'no deep pipelines',
      'few faults',
    ],
    trips: 'requests that keep failing have a diagnosis',
    edit: ['server/raft/raft.ts', 'voterCount(this.config) < 2 && !this.isSingleCopy', 'true'],
    moreEdits: [
      [
        'admin/monitor.ts',
        'const reported = own.status()',
        'return []; const reported = own.status()',
      ],
    ],
  },
  'datagram-unsplit': {
    what: 'a long message is sent as one datagram',
    plan: ['moving'],
    trips: 'a datagram fits one packet',
    edit: ['protocol/cluster/parts.ts', 'message.length <= CONTENT_BYTES_MAX', 'true'],
  },
  'writes-never-accepted': {
    what: 'a leader refuses all writes',
    plan: ['standalone'],
    trips: 'progress once faults are over',
    edit: ['server/raft/raft.ts', 'UNAPPLIED_BYTES_MAX = 64 * MIB', 'UNAPPLIED_BYTES_MAX = -1'],
  },
  'token-full-leader-stays': {
    what: 'a leader without disk space keeps its leadership',
    plan: ['token', 'stays out of space'],
    trips: 'the others serve while one machine is broken',
    edit: ['server/members/disk-conditions.ts', 'this.#maybeTransferLeadership(nowMs)', ''],
  },
  'token-unfit-voter-counts': {
    what: 'a voter that cannot store writes counts toward the machines that may fail',
    plan: ['token', 'stays hung'],
    trips: 'the others serve after the promised number of machines has failed',
    edit: ['admin/tolerance.ts', 'spareVoters(voters.length, unfit.length)', 'spare'],
  },
}

/** Bugs in the handling of clones, images, moved directories and recoveries. */
import type { Bugs } from '../plant.ts'

export const COPY_BUGS: Bugs = {
  'token-recovery-ignored': {
    what: 'old members go on serving after a recovery',
    plan: ['token', 'recovery'],
    trips: 'one cluster serves',
    edit: [
      'server/discovery/token/split-rules.ts',
      'return judgeOldMember(own, other)',
      "return 'continue'",
    ],
  },
  'token-superseded-returns': {
    what: 'a superseded server forgets that at its next start',
    plan: ['token', 'recovery'],
    trips: 'a superseded server never serves again',
    edit: ['server/log/directory-marks.ts', 'if (!(await superseded.exists()))', 'if (true)'],
  },
  'token-mistake-prevails': {
    what: 'a mistaken recovery stops the majority',
    plan: ['token', 'mistaken recovery'],
    edit: ['server/discovery/token/split-rules.ts', 'if (standing.hadMajority)', 'if (false)'],
  },
  'token-majority-forgotten': {
    what: 'a restart makes the majority yield to a mistaken recovery',
    plan: ['token', 'mistaken recovery'],
    edit: ['server/discovery/token/split-guard.ts', '(await files.majority.read())?.periods', '[]'],
  },
  'token-image-leads': {
    what: 'the image of a sole voter goes on as a second cluster',
    plan: ['token', 'image of one machine'],
    trips: 'an outdated image stops',
    edit: [
      'server/discovery/token/split-rules.ts',
      'if (missedMs === null)',
      'if (missedMs === null || own.soleLineage)',
    ],
  },
  'token-images-outvote': {
    what: 'the images of machines that have left go on as a second cluster',
    plan: ['token', 'images of former members'],
    trips: 'images of former members stop',
    edit: [
      'server/discovery/token/split-rules.ts',
      'return other.leads || hasLeft',
      'return false',
    ],
  },
  'token-clone-waits': {
    what: 'a clone never becomes a new member',
    plan: ['token', 'clone'],
    edit: ['server/discovery/token/clone-rules.ts', 'if (holder)', 'if (false)'],
  },
  'token-clone-usurps': {
    what: 'a clone takes the ID of an original that is away',
    plan: ['token', 'clone', 'two servers'],
    trips: 'no detected copy votes beside its original',
    edit: ['server/discovery/token/clone-rules.ts', 'mayBeNeeded(copy, peers) ?', 'true ?'],
  },
  'token-moved-waits': {
    what: 'a moved directory never gets back the vote that the cluster needs',
    plan: ['token', 'moved disks'],
    edit: ['server/discovery/token/clone-rules.ts', 'mayBeNeeded(copy, peers) ?', 'false ?'],
  },
  'token-moved-deleted': {
    what: 'a moved directory is deleted although no leader has a quorum without it',
    plan: ['token', 'moved disks'],
    edit: [
      'server/discovery/token/clone-rules.ts',
      "answers.filter(({ state }) => state === 'leading')",
      'answers',
    ],
  },
  'token-lost-writes-deleted': {
    what: 'a copy deletes writes that the leader lacks',
    plan: ['token', 'clone with lost writes'],
    trips: 'a copy keeps the writes that the cluster has lost',
    edit: [
      'server/discovery/token/clone-rules.ts',
      'return !hasForked(leader, copy) && ',
      'return ',
    ],
  },
  'token-lineage-ignored': {
    what: 'a copy deletes writes that were lost in a rollback, which only the lineage still shows',
    plan: ['token', 'clone with lost writes', 'over two servers'],
    edit: ['server/discovery/token/clone-rules.ts', ' && !lacksChange(leader, copy)', ''],
  },
  'token-clone-draws-traffic': {
    what: "a clone's seek changes the address of its original",
    plan: ['token', 'clone'],
    trips: 'a clone draws no traffic away from its original',
    edit: [
      'server/discovery/token/clone-checks.ts',
      'this.#answer(message.copy, from)',
      'this.#answer(message.copy, from); this.#options.onAsked(message.copy.id, from)',
    ],
    moreEdits: [
      [
        'server/member.ts',
        'new CloneChecks({',
        'new CloneChecks({ onAsked: (from, at) => this.#addressBook.heardAt({ from, sip: at.host, sport: at.port }),',
      ],
    ],
  },
  'token-sole-copy-claims': {
    what: 'the copy of a sole voter takes its ID without the operator',
    plan: ['token', 'moved disks', 'no join', 'two servers'],
    edit: ['server/discovery/token/clone-rules.ts', 'voters.length <= 2', 'false'],
  },
  'token-replaced-leads': {
    what: 'a sole voter leads although its learner follows a confirmed copy',
    plan: ['token', 'replaced sole voter'],
    trips: 'a replaced sole voter does not lead beside its copy',
    edit: ['server/discovery/token/clone-checks.ts', 'answer.settledMs > settledMs', 'false'],
  },
  'token-old-epoch-deleted': {
    what: 'a clone from before a recovery deletes its data',
    plan: ['token', 'clone after a recovery'],
    trips: 'a copy from before a recovery stops, and keeps its data',
    edit: [
      'server/discovery/token/clone-rules.ts',
      'if (leader.cluster !== copy.cluster ||',
      'if (leader.cluster !== copy.cluster) return true; if (',
    ],
  },
  'token-old-epoch-waits': {
    what: 'a clone from before a recovery waits for ever',
    plan: ['token', 'clone after a recovery'],
    edit: [
      'server/discovery/token/clone-rules.ts',
      'isSuccessor(leader.cluster, copy.cluster)',
      'false',
    ],
  },
  'token-named-members-ignored': {
    what: 'a clone with a new ID asks only the members in its outdated token',
    plan: ['token', 'clone with an outdated token'],
    edit: [
      'server/discovery/token/clone-checks.ts',
      'verdict.leader.members',
      'this.#options.token.members',
    ],
  },
  'token-copies-apart': {
    what: 'copies at new addresses never find each other',
    plan: ['token', 'moved majority'],
    edit: ['server/discovery/token/clone-checks.ts', ', ...answer.askers', ''],
  },
  'rollback-terms-only': {
    what: 'servers compare only the terms of their histories',
    plan: ['rollback'],
    trips: 'all serving members agree',
    edit: ['server/peers/history-checks.ts', 'if (history.differsFrom(report))', 'if (false)'],
  },
  'rollback-history-unsaved': {
    what: 'a snapshot omits the checksums of its history',
    plan: ['rollback'],
    edit: ['server/snapshots/keystore-files.ts', 'machine.history.isEmpty ?', 'true ?'],
  },
  'rollback-stops-both': {
    what: 'both sides stop when their histories differ',
    plan: ['rollback'],
    trips: 'no majority is stopped',
    edit: [
      'server/peers/history-checks.ts',
      'leadsSinceMs === null || heardMs - leadsSinceMs < 3 * quorumTimeoutMs',
      '!before',
    ],
  },
  'token-mistake-stays': {
    what: 'a server goes on after a mistaken recovery',
    plan: ['token', 'mistaken recovery'],
    trips: 'the majority outlasts a mistaken recovery',
    edit: [
      'server/discovery/token/split-rules.ts',
      "hasServed ? 'mistaken' : 'needless'",
      "'continue'",
    ],
  },
  'token-both-sides-stop': {
    what: 'a server that meets an outdated image stops too',
    plan: ['restore from images', 'two servers', 'no join'],
    trips: 'only one side stops',
    edit: [
      'server/discovery/token/split-rules.ts',
      'isRestored(own.standing, other.standing) ?',
      '(isRestored(own.standing, other.standing) || isRestored(other.standing, own.standing)) ?',
    ],
    moreEdits: [
      [
        'server/discovery/token/split-guard.ts',
        'return this.supersede(describeStop(verdict, where), other.cluster)',
        'this.#options.io.timers.after(2_000, () => this.supersede(verdict))',
      ],
    ],
  },
}

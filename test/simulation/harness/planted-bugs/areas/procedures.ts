/** Bugs in takeovers, invites and joins. */
import type { Bugs } from '../plant.ts'

export const PROCEDURE_BUGS: Bugs = {
  'journal-left': {
    what: 'a finished procedure keeps its journal',
    plan: ['procedures', 'takeover'],
    trips: 'nothing temporary is left',
    edit: ['procedures/progress.ts', 'await removeJournal(host)', ''],
  },
  'rerun-refused': {
    what: 'a rerun takes its own journal for that of another procedure',
    plan: ['procedures', 'takeover'],
    trips: 'one rerun finishes the job',
    edit: ['procedures/procedure.ts', 'journal && journal.procedure !== procedure.name', 'journal'],
  },
  'repetition-fails': {
    what: 'a repeated takeover fails',
    plan: ['procedures', 'takeover'],
    trips: 'a repetition succeeds',
    edit: [
      'procedures/takeover.ts',
      'repeatTakeover(run, state, request)',
      'planTakeover(run, state, request)',
    ],
  },
  'repetition-restarts': {
    what: 'a repeated takeover restarts the server',
    plan: ['procedures', 'takeover'],
    trips: 'a repetition changes nothing',
    edit: [
      'procedures/takeover.ts',
      'repeatTakeover(run, state, request)',
      'host.restart(SERVICE)',
    ],
  },
  'takeover-skipped': {
    what: 'a takeover takes every machine for finished',
    plan: ['procedures', 'takeover'],
    trips: 'the goal is reached',
    edit: [
      'procedures/takeover.ts',
      "'plan', 'configure', 'copy', 'switch', ...afterSwitch",
      "'plan'",
    ],
  },
  'takeover-copies-nothing': {
    what: 'a takeover selects no key',
    plan: ['procedures', 'takeover'],
    trips: 'no session is lost',
    edit: [
      'procedures/takeover.ts',
      'target, selection }',
      'target, selection: { ...selection, includes: () => false } }',
    ],
  },
  'memcached-not-held': {
    what: 'memcached acknowledges logouts after the last pass',
    plan: ['procedures', 'takeover of a large cache'],
    trips: 'no logout is undone',
    edit: [
      'procedures/holds/memcached.ts',
      'host.extendHold(SWITCH_BEGIN_MS)',
      'host.releasePorts().then(() => true)',
    ],
  },
  'takeover-hangs': {
    what: 'a takeover never ends',
    plan: ['procedures', 'takeover'],
    trips: 'nothing waits for ever',
    edit: [
      'procedures/takeover.ts',
      'finish: () => finishProcedure(run)',
      'finish: () => new Promise(() => {})',
    ],
  },
  'takeover-rejects-copy': {
    what: 'a takeover rejects its complete copy',
    plan: ['procedures', 'invite'],
    trips: 'an undisturbed command succeeds',
    edit: ['procedures/takeover.ts', 'keyCount === null', 'true'],
  },
  'rollback-skipped': {
    what: 'a failed procedure is not rolled back',
    plan: ['procedures', 'takeover'],
    trips: 'the port serves after a failure',
    edit: ['procedures/procedure.ts', '!(mayRollBack &&', '!(false &&'],
  },
  'alias-too-early': {
    what: 'a takeover enables its units while memcached runs',
    plan: ['procedures', 'takeover'],
    trips: 'only stopped services are merged by an alias',
    edit: ['procedures/takeover.ts', 'async copy() {', 'async copy() { await host.enable(SERVICE)'],
  },
  'units-disabled': {
    what: 'a takeover leaves no server enabled for the next boot',
    plan: ['procedures', 'invite'],
    trips: 'a machine serves after its boot',
    edit: [
      'procedures/takeover.ts',
      'finish: () => finishProcedure(run)',
      "finish: () => finishProcedure(run).then(() => host.disable(SERVICE, 'raftcached-serve.socket', MEMCACHED))",
    ],
  },
  'journal-missing': {
    what: 'a takeover changes the settings, and ends without a journal',
    plan: ['procedures', 'takeover'],
    trips: 'an unfinished procedure has a journal',
    edit: [
      'procedures/takeover.ts',
      "await beginProcedure(run, { procedure: 'takeover', origin: 'memcached' })",
      '',
    ],
    moreEdits: [['procedures/takeover.ts', ", 'copy', 'switch', ...afterSwitch", '']],
  },
  'join-unguarded': {
    what: 'nothing reopens the port after a join is killed',
    plan: ['procedures', 'join from a server'],
    trips: 'a killed join leaves no client waiting',
    edit: [
      'procedures/temporaries.ts',
      'await host.startGuard(GUARD, PRIVATE_VARIABLES, SERVICE)',
      '',
    ],
  },
  'leave-stops-writes': {
    what: 'two remaining members refuse sessions',
    plan: ['procedures', 'leave of a follower'],
    trips: 'the other machines serve',
    edit: [
      'server/write/proposer.ts',
      'this.#options.files.loss !== null',
      'this.#options.raft.config.members.length === 2 && this.#options.raft.config.lineage?.length > 4',
    ],
  },
}

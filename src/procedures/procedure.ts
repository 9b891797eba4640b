/**
 * Runs a takeover, an undo, an invite, a join or a leave; see docs/internals/design/procedures.md.
 *
 * A command first removes what a killed command has left in /run, and then takes its steps. A rerun
 * is no special case, because the steps follow from the machine's state. A failure is rolled back.
 */
import { explain } from '../admin/explain.ts'
import { sleep } from '../io/io.ts'
import type { Journal, ProcedureName } from './journal.ts'
import { describeInterrupted, readJournal, updateJournal } from './journal.ts'
import { forgetCluster } from './membership.ts'
import { LOCK_FILE, WORK_DIRECTORY } from './names.ts'
import { finishProcedure } from './progress.ts'
import { isIrreversible, rollBack } from './rollback.ts'
import type { ProcedureRun } from './run.ts'
import { awaitJobs } from './service.ts'
import type { HostState } from './state.ts'
import { isServiceServing, observeHost } from './state.ts'
import type { StepPlan } from './steps.ts'
import { takeSteps } from './steps.ts'
import { reportSwitch } from './switch.ts'
import { removeTemporaries } from './temporaries.ts'

/** Long enough for the last call of a killed command to end. */
const SETTLE_MS = 1_000

export interface Procedure<Step extends string> extends StepPlan<Step> {
  readonly name: ProcedureName
  /** The command's error, once the old server has the port. @param state As the failure has left the machine. */
  readonly describeFailure?: (why: string, state: HostState) => string | Promise<string>
}

export async function runProcedure<Step extends string>(
  run: ProcedureRun,
  procedure: Procedure<Step>,
): Promise<void> {
  const { host, io } = run
  const lock = await io.disk.lock(LOCK_FILE)
  if (!lock)
    throw new Error('another takeover, invite, join or leave is running: wait for it to end')
  try {
    if (await host.stat(WORK_DIRECTORY)) {
      await sleep(io.timers, SETTLE_MS)
      await awaitJobs(host) // systemd completes a switch by itself
      await removeTemporaries(host)
    }
    const journal = await readJournal(host)
    await awaitJobs(host)
    const replaced =
      journal && journal.procedure !== procedure.name
        ? await supersede(run, journal, procedure.name)
        : null
    await takeSteps(run, procedure).catch(async (error) => {
      if (!replaced || run.hasBegun) return fail(run, procedure, error)
      await updateJournal(host, replaced)
      throw error
    })
  } finally {
    await cleanUp(run)
    await lock.release()
  }
}

/** What a command does about another, unfinished procedure. Pure. */
export function successionOf(
  name: ProcedureName,
  unfinished: Journal,
  state: HostState,
): 'rollBack' | 'replace' | 'refuse' {
  const { procedure, isLast } = unfinished
  if (procedure === 'undo') return state.hasAlias && isServiceServing(state) ? 'rollBack' : 'refuse'
  if (procedure === 'leave')
    return name === 'undo' || (name === 'join' && !isLast) ? 'replace' : 'refuse'
  if (state.isMemcachedActive) return 'rollBack'
  // The new server may have served for weeks since, so only a command with its own checks may end that.
  if (procedure === 'takeover' && name !== 'undo') return 'refuse'
  if (procedure === 'takeover') return state.hasAlias ? 'replace' : 'rollBack'
  if (isServiceServing(state) && !state.token) return 'rollBack'
  if (name !== 'undo' && name !== 'leave') return 'refuse'
  const hasInvited = procedure === 'invite' && isServiceServing(state)
  return hasInvited || isIrreversible(state) ? 'replace' : 'rollBack'
}

/** @returns the journal that has to return if this command is refused. */
async function supersede(
  run: ProcedureRun,
  unfinished: Journal,
  name: ProcedureName,
): Promise<Journal | null> {
  const state = await observeHost(run.host)
  const succession = successionOf(name, unfinished, state)
  if (succession === 'refuse') throw new Error(describeInterrupted(unfinished))
  if (succession === 'rollBack') {
    await run.operator.confirm(`Roll back the unfinished ${unfinished.procedure} first?`)
    run.operator.note(`Rolling back the unfinished ${unfinished.procedure}`)
    run.hasRolledBackOther = await rollBack(run)
    run.ignoresSignals = false
  }
  if (succession === 'replace') reportSwitch(run, unfinished)
  // The token file may remain, although serve.env no longer names that file.
  if (unfinished.procedure === 'leave' && !state.token) await forgetCluster(run.host)
  await finishProcedure(run)
  return succession === 'replace' ? unfinished : null
}

async function fail<Step extends string>(
  run: ProcedureRun,
  { describeFailure }: Procedure<Step>,
  error: unknown,
): Promise<never> {
  const why = explain(error)
  const unfinished = (more: string): Error => new Error(`${why}; ${more}: run the command again`)
  const onFailure = (next: unknown): never => {
    throw explain(next) === why
      ? error
      : unfinished(`the rollback has failed too (${explain(next)})`)
  }
  await cleanUp(run)
  const state = await observeHost(run.host).catch(onFailure)
  // A rerun that was refused or cancelled leaves a working server alone.
  const mayRollBack = run.hasBegun || !(state.isMemcachedActive || isServiceServing(state))
  if (state.journal && !(mayRollBack && (await rollBack(run).catch(onFailure)))) {
    throw unfinished(`the ${state.journal.procedure} is unfinished`)
  }
  throw new Error((await describeFailure?.(why, state)) ?? why)
}

async function cleanUp(run: ProcedureRun): Promise<void> {
  await run.closeAll()
  await removeTemporaries(run.host).catch((error) =>
    run.operator.warn(`the cleanup is incomplete: ${explain(error)}`),
  )
}

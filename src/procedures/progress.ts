/** The first and the last change of every procedure. */
import type { ServiceHost } from '../io/service-host.ts'
import type { Journal } from './journal.ts'
import { readJournal, removeJournal, updateJournal } from './journal.ts'
import { MEMCACHED } from './names.ts'
import type { ProcedureRun } from './run.ts'
import { removeTemporaries } from './temporaries.ts'

/** A rerun keeps what the journal knows about the time before the first run. */
export async function beginProcedure(run: ProcedureRun, journal: Journal): Promise<void> {
  const { host } = run
  run.hasBegun = true
  const { boundUnits: earlier = [] } = (await readJournal(host)) ?? {}
  const boundUnits = [...new Set([...earlier, ...(await runningBoundUnits(host))])]
  await updateJournal(host, { ...journal, boundUnits })
}

export async function finishProcedure(run: ProcedureRun): Promise<void> {
  const { host } = run
  await run.closeAll()
  await removeTemporaries(host)
  await startBoundUnits(host)
  await removeJournal(host)
}

/** After a leave, a bound unit would start an empty memcached. */
export async function startBoundUnits(host: ServiceHost): Promise<void> {
  const { boundUnits = [], procedure, isLast } = (await readJournal(host)) ?? {}
  if (procedure === 'leave' && !isLast) return
  for (const unit of boundUnits) {
    const [{ loadState }] = await host.units(unit)
    if (loadState === 'loaded') await host.start(unit, 'queued')
  }
}

/** systemd stops the units with `BindsTo=` however memcached stops, and the units that require those. */
async function runningBoundUnits(host: ServiceHost): Promise<string[]> {
  const [{ boundBy }] = await host.units(MEMCACHED)
  const units = new Set(boundBy)
  const running: string[] = []
  for (const unit of units) {
    const [{ activeState, dependents }] = await host.units(unit)
    if (activeState !== 'active') continue
    running.push(unit)
    for (const next of dependents) units.add(next)
  }
  return running
}

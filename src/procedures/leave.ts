/** `raftcached leave`: takes this machine out of its token cluster. */

import type { ClusterAccess } from '../admin/cluster.ts'
import type { Token } from '../protocol/cluster/token.ts'
import { REMOVED_FILE } from './data.ts'
import type { Departure } from './departure.ts'
import { planDeparture, planServiceDeparture } from './departure.ts'
import { changeSetting, forgetCluster, saveToken } from './membership.ts'
import { DATA_DIRECTORY, SERVICE, SOCKET, WORLD_READABLE } from './names.ts'
import { runProcedure } from './procedure.ts'
import { beginProcedure, finishProcedure } from './progress.ts'
import type { ProcedureRun } from './run.ts'
import { serviceAccess, stopLocalBackups, stopService } from './service.ts'
import type { HostState } from './state.ts'

const ALONE = 'This is the last machine of its cluster.'

type LeaveStep = 'plan' | 'remove' | 'stop' | 'forget' | 'runAlone' | 'report' | 'finish'

/** The token goes last, because a rerun needs its key until the server has stopped. Pure. */
export function leaveRoute(
  { journal, token }: HostState,
  taken: ReadonlySet<LeaveStep>,
): LeaveStep[] {
  if (!journal) return taken.has('finish') ? [] : ['plan']
  const plan: LeaveStep[] = token ? ['plan'] : []
  if (journal.isLast) return [...plan, 'forget', 'runAlone', 'finish']
  return token ? [...plan, 'remove', 'stop', 'forget'] : ['forget', 'report', 'finish']
}

export function leaveCluster(run: ProcedureRun): Promise<void> {
  const { host, operator } = run
  let departure: Departure | undefined
  let tolerance: string | null | undefined
  return runProcedure<LeaveStep>(run, {
    name: 'leave',
    route: leaveRoute,
    steps: {
      async plan(state) {
        departure = await plan(run, state)
      },
      async remove() {
        run.ignoresSignals = true
        tolerance = await departure?.leave()
      },
      async stop() {
        await stopService(host)
        await host.writeFile(REMOVED_FILE, '', WORLD_READABLE)
        await host.disable(SERVICE, SOCKET)
        await stopLocalBackups(run)
        await host.syncUnits()
      },
      forget: () => forgetCluster(host),
      runAlone: (state) => runAlone(run, state),
      async report({ data }) {
        operator.say(
          'This machine has left the cluster. Its application has no server until you start memcached or join again.',
        )
        const worth = data.superseded
          ? 'but may have writes that the cluster lacks'
          : 'and can be deleted'
        operator.say(`The data in ${DATA_DIRECTORY} is no longer used, ${worth}.`)
        if (tolerance) operator.say(tolerance)
      },
      finish: () => finishProcedure(run),
    },
  })
}

/** @returns undefined if the cluster has nothing to do. */
async function plan(run: ProcedureRun, state: HostState): Promise<Departure | undefined> {
  const { token, data } = state
  if (!token) {
    if (run.hasRolledBackOther) return void run.operator.say('This machine is in no cluster.')
    throw new Error(
      data.isRemoved
        ? 'this machine has already left its cluster, so there is nothing to leave'
        : 'this machine is in no cluster, so there is nothing to leave; without the service, add --cluster FILE',
    )
  }
  const departure = await planServiceDeparture(run, state, token).catch((error) => {
    if (!data.isRemoved) throw error
    return undefined
  })
  if (departure) await saveToken(run.host, departure.token)
  await beginProcedure(run, { procedure: 'leave', origin: 'member', isLast: departure?.isLast })
  return departure
}

async function runAlone(run: ProcedureRun, { isSocketActive }: HostState): Promise<void> {
  await (isSocketActive ? run.host.restart(SERVICE) : run.host.start(SERVICE))
  const local = await serviceAccess(run)
  await changeSetting(run, local, 'growth off')
  run.operator.say(
    `${ALONE} It goes on as a single server, with all items.\nNext: run raftcached invite or raftcached join, to be in a cluster again.`,
  )
}

/** For a server that the operator has started. */
export async function leaveWithoutService(
  run: ProcedureRun,
  local: ClusterAccess,
  token: Token,
): Promise<void> {
  const tolerance = await (await planDeparture(run, local, token)).leave()
  run.operator.say(
    tolerance
      ? `This machine has left the cluster, and its server stops.\n${tolerance}`
      : `${ALONE}\nNext: to close its peer port, restart it without --cluster, and run raftcached config growth off`,
  )
}

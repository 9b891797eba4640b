/** A raftcached server on a private socket, with the data of the service. */
import { STAGED_SOCKET } from '../options/service-paths.ts'
import { variableOf } from '../options/table.ts'
import type { ClusterPeer } from '../transfer/memcached/peer.ts'
import { ADDRESSES, SERVICE, SOCKET, STAGED, WORK_DIRECTORY } from './names.ts'
import type { ProcedureRun } from './run.ts'
import { addUnitFile } from './temporaries.ts'
import { withoutDependency } from './units.ts'

/**
 * Starts a copy of the real unit, with its user, sandbox, settings and data. That proves that the
 * real unit can start. Starting the real unit stops the copy first.
 */
export async function startStaged(run: ProcedureRun): Promise<ClusterPeer> {
  const { host } = run
  const [variables, log] = [`${WORK_DIRECTORY}/staged.env`, `${WORK_DIRECTORY}/staged.log`]
  await host.writeFile(variables, `${variableOf('serve', 'socket')}=${STAGED_SOCKET}\n`)
  await host.writeFile(log, '')
  const unit = [
    [SOCKET, ADDRESSES].reduce(withoutDependency, await host.unitText(SERVICE)),
    '[Unit]',
    'Description=raftcached server during a takeover',
    `Conflicts=${SERVICE}`,
    `Before=${SERVICE}`,
    'CollectMode=inactive-or-failed',
    '[Service]',
    `EnvironmentFile=${variables}`,
    `StandardError=append:${log}`,
    'ExecStartPost=',
    'ExecStopPost=',
    'Restart=no',
  ]
  await addUnitFile(host, STAGED, unit)
  await host.reload()
  await host.start(STAGED).catch(async () => {
    const last = (await host.readFile(log))?.toString().trim().split('\n').at(-1)
    throw new Error(`the server cannot start: ${last || `see journalctl --unit ${STAGED}`}`)
  })
  return run.storeAt(STAGED_SOCKET)
}

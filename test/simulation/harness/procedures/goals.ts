/** What a machine and its cluster must look like after each procedure. */
import { awaitLeader } from '../../../../src/procedures/departure.ts'
import type { ProcedureName } from '../../../../src/procedures/journal.ts'
import { accessByToken } from '../../../../src/procedures/membership.ts'
import {
  BACKUPS,
  GUARD,
  JOIN_DIRECTORY,
  JOURNAL_FILE,
  MEMCACHED,
  SERVICE,
  SOCKET,
  STAGED,
  STAGED_MEMCACHED,
  TOKEN_FILE,
} from '../../../../src/procedures/names.ts'
import { observeHost } from '../../../../src/procedures/state.ts'
import type { ClusterStatus } from '../../../../src/protocol/cluster/status.ts'
import { chosen } from '../plans/plan.ts'
import type { ModelMachine } from '../service-host/machine.ts'
import { NEW_PEER_PORT } from './scenarios.ts'
import { tokenAt } from './setup.ts'

export type Goal = 'memcached' | 'standalone' | 'member' | 'moved member' | 'left'

export function goalOf(procedure: ProcedureName, isAlone: boolean): Goal {
  const leave = isAlone ? 'standalone' : 'left'
  return (
    { takeover: 'standalone', undo: 'memcached', invite: 'member', join: 'member', leave } as const
  )[procedure]
}

/** null unless the machine has a token whose cluster has a leader. */
export async function clusterStatusAt(machine: ModelMachine): Promise<ClusterStatus | null> {
  const token = tokenAt(machine)
  return token && awaitLeader(accessByToken(machine.spawn().io, token)).catch(() => null)
}

/** @param witness Another member, or else the machine itself. @returns the facts that differ from the goal. */
export async function differencesFrom(
  goal: Goal,
  machine: ModelMachine,
  witness: ModelMachine,
): Promise<string[]> {
  const state = await observeHost(machine.hostOf(machine.spawn()))
  const isMember = goal === 'member' || goal === 'moved member'
  const serves = isMember || goal === 'standalone'
  const listed =
    (await clusterStatusAt(witness))?.members.filter(({ sip }) => sip === machine.ip) ?? []
  return chosen({
    service: state.isServiceActive !== serves,
    socket: state.isSocketActive !== serves,
    'enabled units': [SERVICE, SOCKET].some((unit) => machine.enabled.has(unit) !== serves),
    memcached: goal === 'memcached' && !(state.isMemcachedActive && machine.enabled.has(MEMCACHED)),
    backups: !serves && machine.enabled.has(BACKUPS),
    token: isMember ? state.token?.key !== tokenAt(witness)?.key : tokenAt(machine) !== null,
    membership: listed.map(({ id }) => id).join() !== (isMember ? state.data.serverId : ''),
    address: goal === 'moved member' && listed[0]?.sport !== NEW_PEER_PORT,
    'state of the copy': isMember && machine.files.disk.kindOf(JOIN_DIRECTORY) !== null,
  })
}

export function leftoversAt({ files, manager }: ModelMachine): string[] {
  const loadedPaths = [MEMCACHED, SERVICE].flatMap((unit) => manager.stateOf(unit).dropInPaths)
  return [
    ...[...files.disk.files(), ...loadedPaths].filter(
      (path) => path === JOURNAL_FILE || path.startsWith('/run/'),
    ),
    ...[GUARD, STAGED, STAGED_MEMCACHED].filter((unit) => manager.processOf(unit)),
  ]
}

/** The files in /etc, and the enabled units. Any command may refresh the addresses in the token. */
export function configurationOf(machine: ModelMachine): string {
  const { files, enabled } = machine
  const paths = files.disk.files().filter((path) => path.startsWith('/etc/') && path !== TOKEN_FILE)
  const contents = paths.sort().map((path) => [path, files.textOf(path)])
  return JSON.stringify([contents, tokenAt(machine)?.key, [...enabled].sort()])
}

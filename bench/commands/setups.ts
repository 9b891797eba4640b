/**
 * The servers whose CPU time is measured.
 *
 *     server     a single server with the settings of a takeover; all keys are cache
 *     lists      the same with 32 kept prefixes and a form
 *     follower   a follower of three machines; all keys are cache
 *     kept       the same follower, and all keys are kept
 */
import { placeOf, programOf } from '../../test/support/other-build.ts'
import { TestTokenCluster } from '../../test/support/token-cluster.ts'
import { atEnd } from '../ending.ts'
import { startMemcached } from '../systems/memcached.ts'
import { READY_MS } from '../systems/programs.ts'
import { startServeOf } from '../systems/serve.ts'
import type { System } from '../systems/system.ts'
import { KEPT_PREFIX, type Server } from './requests.ts'

export const SETUPS = ['server', 'lists', 'follower', 'kept'] as const
export type SetupName = (typeof SETUPS)[number]

const CACHE_FLAGS = ['--cache-mode', '--keep', KEPT_PREFIX]
export const TAKEOVER_FLAGS = ['--volatile-cache', ...CACHE_FLAGS]
const MORE_ENTRIES = [
  ...Array.from({ length: 31 }, (_, at) => `app:kept${at}:`),
  ...['--keep-id', 'app:{alnum:40}'],
]

export async function serverOf(system: System): Promise<Server> {
  const [{ port }, [first]] = [await system.leader(), await system.processes()]
  return { port, pid: first?.pid ?? 0 }
}

export async function startReference(): Promise<Server> {
  return serverOf(await startMemcached())
}

export async function startSetup(name: SetupName, build: string): Promise<Server> {
  if (name === 'follower' || name === 'kept') return startFollower(build)
  const flags = name === 'lists' ? [...TAKEOVER_FLAGS, ...MORE_ENTRIES] : TAKEOVER_FLAGS
  return serverOf(await startServeOf(programOf(build), undefined, flags))
}

async function startFollower(build: string): Promise<Server> {
  const cluster = new TestTokenCluster(['-m', '1024', ...CACHE_FLAGS])
  atEnd(() => cluster.stop())
  for (let left = 3; left > 0; left--) await cluster.addServer(placeOf(build))
  await cluster.form(READY_MS)
  const [leader, follower] = await cluster.leaderAndFollowers()
  await cluster.runAt(leader, 'config', 'reads', 'quorum') // another build may have another default
  return { port: follower.cport, pid: follower.process?.pid ?? 0 }
}

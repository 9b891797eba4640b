/** The memcached service of Debian's package. */
import { explain } from '../admin/explain.ts'
import type { Io } from '../io/io.ts'
import { sleep } from '../io/io.ts'
import { type ListenPoint, parseListener } from '../io/listen-points.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { tcpAddresses } from '../options/memcached.ts'
import { defaultsOf } from '../options/table.ts'
import { textOf } from '../protocol/latin1.ts'
import { retrying } from '../transfer/memcached/copy.ts'
import type { MemcachedPeer } from '../transfer/memcached/peer.ts'
import { CONFIG_FILE, MEMCACHED, SERVICE, SOCKET, WRAPPER } from './names.ts'
import type { ProcedureRun } from './run.ts'
import type { MemcachedConfig } from './service-options.ts'
import { serviceOverrides } from './service-options.ts'
import { assertMayListen } from './socket-addresses.ts'
import { DROP_IN } from './temporaries.ts'
import { listenersOf, riskySetting } from './units.ts'

const LISTEN_MS = 1_000

/** One of the places where memcached listens with this configuration. */
export function firstListener(config: MemcachedConfig): ListenPoint {
  const [first] = tcpAddresses({ ...defaultsOf('serve'), ...config })
  return first ?? (config.socket as string)
}

/** Waits for a memcached that has just been started. */
export async function awaitMemcached(io: Io, peer: MemcachedPeer): Promise<void> {
  await retrying(io, [peer], () => peer.check())
}

/** @throws Error unless the unit runs as packaged, so that an alias can replace it. */
export async function assertReplaceable(host: ServiceHost): Promise<void> {
  const byHand = 'follow docs/deployments/without-the-package.md instead'
  const [{ path, command, dropInPaths }] = await host.units(MEMCACHED)
  if (path.startsWith('/etc/')) {
    throw new Error(`${path} has the name that raftcached needs: remove the file, or ${byHand}`)
  }
  if (!command.join(' ').includes(`${WRAPPER} ${CONFIG_FILE}`)) {
    throw new Error(`${MEMCACHED} does not take its options from ${CONFIG_FILE}: ${byHand}`)
  }
  for (const dropIn of dropInPaths) {
    if (!dropIn.includes(`/${MEMCACHED}.d/`) || dropIn.endsWith(DROP_IN)) continue
    const name = riskySetting((await host.readFile(dropIn))?.toString() ?? '')
    if (name === null) continue
    throw new Error(
      `${dropIn} sets ${name}=, which would apply to raftcached too: remove the line, and run systemctl daemon-reload`,
    )
  }
}

/** @throws Error unless the peer is the unit's process. Another memcached has other sessions. */
async function assertIsService(run: ProcedureRun, peer: MemcachedPeer): Promise<void> {
  const advice = `if ${CONFIG_FILE} has changed since memcached started, restore its -p, -l and -s`
  // At boot, the unit is active a moment before memcached listens.
  const checkAgain = async (): Promise<void> => {
    peer.close()
    await sleep(run.io.timers, LISTEN_MS)
    await peer.check()
  }
  await peer
    .check()
    .catch(checkAgain)
    .catch((error) => {
      throw new Error(`${explain(error)}; ${advice}`)
    })
  const pid = Number((await run.askStats(peer, '')).get('pid'))
  if (await run.host.isProcessOf(pid, MEMCACHED)) return
  throw new Error(`${peer.name} does not belong to ${MEMCACHED}: ${advice}`)
}

export interface RunningMemcached {
  readonly peer: MemcachedPeer
  readonly listeners: readonly ListenPoint[]
}

/** @throws Error unless raftcached could take the running memcached's addresses. */
export async function examineMemcached(
  run: ProcedureRun,
  config: MemcachedConfig,
): Promise<RunningMemcached> {
  const peer = run.memcachedAt(firstListener(config))
  await assertIsService(run, peer)
  run.examined = { peer, identity: (await retrying(run.io, [peer], () => peer.facts())).identity }
  // For a Unix socket, `stats conns` has a truncated path, which arbitrary bytes may follow.
  const path = (await run.askStats(peer, 'settings')).get('domain_socket') ?? 'NULL'
  const listeners =
    path === 'NULL' ? listenersOf(await run.askStats(peer, 'conns')) : [parseListener(textOf(path))]
  await assertMayListen(run.host, listeners, config, await serviceOverrides(run.host))
  return { peer, listeners }
}

/** Adds to an error whether the examined memcached still runs, and has its items. */
export async function withFateOfMemcached(
  { examined }: ProcedureRun,
  why: string,
): Promise<string> {
  if (!examined) return why
  const { peer, identity } = examined
  const facts = await peer.facts().catch(() => null)
  peer.close()
  if (facts?.identity === identity) return `${why}; memcached is unchanged`
  const fate = facts ? 'was restarted or flushed meanwhile' : 'does not answer'
  return `${why}; memcached ${fate}: see journalctl --unit ${MEMCACHED}`
}

/** Gives memcached its name back, and makes it the service that starts at boot. */
export async function enableMemcached(host: ServiceHost): Promise<void> {
  await host.disable(SERVICE, SOCKET)
  await host.enable(MEMCACHED)
  await host.syncUnits()
}

/** The memcached service of Debian's package. */
import { existsSync, readFileSync } from 'node:fs'
import { explain } from '../../../src/admin/explain.ts'
import { dialAddress, type ListenPoint } from '../../../src/io/listen-points.ts'
import { throughSocket } from '../../../src/io/unix-address.ts'
import { parseConfigFile } from '../../../src/options/config-file.ts'
import { tcpAddresses } from '../../../src/options/memcached.ts'
import type { ServeFlags } from '../../../src/options/table.ts'
import { defaultsOf } from '../../../src/options/table.ts'
import { riskySetting } from '../../../src/procedures/units.ts'
import { retrying } from '../../../src/transfer/memcached/copy.ts'
import { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import { readSecretFile } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import { askStats } from './store.ts'
import { MEMCACHED, propertyOf } from './systemd.ts'
import { DROP_IN, type Takeover } from './takeover.ts'

export const CONFIG_FILE = '/etc/memcached.conf'
export const WRAPPER = '/usr/share/memcached/scripts/systemd-memcached-wrapper'

export type MemcachedConfig = Partial<ServeFlags>

/** @throws Error if raftcached does not accept the file. */
export async function readConfig(): Promise<MemcachedConfig> {
  if (!existsSync(CONFIG_FILE)) {
    throw new Error(`${CONFIG_FILE} does not exist: install memcached, or restore the file`)
  }
  return parseConfigFile(await readSecretFile(io.disk, CONFIG_FILE, 'memcached'), CONFIG_FILE)
}

/** One of the places where memcached listens with this configuration. */
export function firstListener(config: MemcachedConfig): ListenPoint {
  const [first] = tcpAddresses({ ...defaultsOf('serve'), ...config })
  return first ?? (config.socket as string)
}

export function memcachedAt(takeover: Takeover, listener: ListenPoint): MemcachedPeer {
  const address = dialAddress(listener)
  const peer = new MemcachedPeer(throughSocket(io, address), address)
  takeover.defer(() => peer.close())
  return peer
}

/** Waits for a memcached that has just been started. */
export async function awaitMemcached(peer: MemcachedPeer): Promise<void> {
  await retrying(io, [peer], () => peer.check())
}

/** @throws Error unless the unit runs as packaged, so that an alias can replace it. */
export async function assertReplaceable(): Promise<void> {
  const byHand = 'follow the guide "Move from memcached" instead'
  const path = await propertyOf(MEMCACHED, 'FragmentPath')
  if (path.startsWith('/etc/')) {
    throw new Error(`${path} has the name that raftcached needs: remove the file, or ${byHand}`)
  }
  if (!(await propertyOf(MEMCACHED, 'ExecStart')).includes(`${WRAPPER} ${CONFIG_FILE}`)) {
    throw new Error(`${MEMCACHED} does not take its options from ${CONFIG_FILE}: ${byHand}`)
  }
  for (const dropIn of (await propertyOf(MEMCACHED, 'DropInPaths')).split(' ')) {
    if (!dropIn.includes(`/${MEMCACHED}.d/`) || dropIn.endsWith(DROP_IN)) continue
    const name = riskySetting(readFileSync(dropIn, 'utf8'))
    if (name === null) continue
    throw new Error(
      `${dropIn} sets ${name}=, which would apply to raftcached too: remove the line, and run systemctl daemon-reload`,
    )
  }
}

/** @throws Error unless the peer is the unit's process. Another memcached has other sessions. */
export async function assertIsService(peer: MemcachedPeer): Promise<void> {
  const advice = `if ${CONFIG_FILE} has changed since memcached started, restore its -p, -l and -s`
  await peer.check().catch((error) => {
    throw new Error(`${explain(error)}; ${advice}`)
  })
  const cgroups = await io.disk.readFile(`/proc/${(await askStats(peer, '')).get('pid')}/cgroup`)
  if (cgroups?.includes(`/${MEMCACHED}`)) return
  throw new Error(`${peer.name} does not belong to ${MEMCACHED}: ${advice}`)
}

/** Keeps the socket unit at the addresses of memcached.conf, as raftcached-addresses.service. */
import { chmodSync, existsSync, readFileSync } from 'node:fs'
import { besideInherited, openBeyond } from '../../../src/io/endpoints.ts'
import { findIps } from '../../../src/io/find-ips.ts'
import { assertFree } from '../../../src/io/free-addresses.ts'
import { type Address, addressText } from '../../../src/io/io.ts'
import { type ListenPoint, listenerText } from '../../../src/io/listen-points.ts'
import { isOwnAddress } from '../../../src/io/own-addresses.ts'
import { parseConfigFile } from '../../../src/options/config-file.ts'
import { PORT_STEP, STANDALONE } from '../../../src/options/defaults.ts'
import { tcpAddresses } from '../../../src/options/memcached.ts'
import { defaultsOf } from '../../../src/options/table.ts'
import { listenersOf, socketDropIn } from '../../../src/procedures/units.ts'
import type { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import { idOf } from '../serve/process.ts'
import { serviceOverrides } from './environment.ts'
import { APPLIED_CONFIG, ENVIRONMENT_FILE, readText, SOCKET_DROP_IN, writeText } from './files.ts'
import {
  assertIsService,
  CONFIG_FILE,
  firstListener,
  type MemcachedConfig,
  memcachedAt,
} from './memcached.ts'
import { askStats } from './store.ts'
import { isActive, propertyOf, reload, SERVICE, SOCKET, stopAlone, systemctl } from './systemd.ts'
import { say, type Takeover } from './takeover.ts'

/** What the service reads; see its unit for when the copy is refreshed. */
const CONFIG_COPY = '/etc/raftcached/memcached.conf.copy'
const REMOVED_MARK = '/etc/raftcached/memcached.removed'
const DEFAULT_CONFIG = '/usr/share/memcached/memcached.conf.default'

/** Only a change counts, so an upgrade and a socket unit that was edited by hand move nothing. */
export async function applyAddresses(): Promise<void> {
  if (!(await propertyOf(SERVICE, 'ExecStart')).includes(CONFIG_COPY)) return
  const isReinstalled =
    existsSync(REMOVED_MARK) && readText(CONFIG_FILE) === readText(DEFAULT_CONFIG)
  const path = existsSync(CONFIG_FILE) && !isReinstalled ? CONFIG_FILE : CONFIG_COPY
  const appliedPath = [APPLIED_CONFIG, CONFIG_COPY].find((each) => existsSync(each)) ?? path
  const bytes = readFileSync(path)
  const config = parseConfigFile(bytes, path)
  const applied = parseConfigFile(readFileSync(appliedPath), appliedPath)
  if (!areSameAddresses(config, applied)) {
    const overrides = await serviceOverrides()
    // The change stays due, in case the override is removed.
    if (areSameAddresses({ ...config, ...overrides }, { ...applied, ...overrides })) return
    return moveSocket({ ...config, ...overrides }, bytes)
  }
  await writeText(APPLIED_CONFIG, bytes)
}

export async function moveSocket(config: MemcachedConfig, file: Buffer): Promise<void> {
  const { socket, socketMode: mode, user = 'root' } = { ...defaultsOf('serve'), ...config }
  const listeners = await listenersFor(config)
  const access = socket ? { mode, uid: idOf('-u', user), gid: idOf('-g', user) } : null
  await writeText(SOCKET_DROP_IN, socketDropIn(listeners, access))
  chmodSync(SOCKET_DROP_IN, 0o644)
  // A socket that is not active starts after this unit.
  const wasActive = await isActive(SOCKET)
  if (wasActive) await stopAlone(SOCKET)
  await reload()
  await writeText(APPLIED_CONFIG, file)
  if (wasActive) await systemctl('start', '--job-mode=ignore-dependencies', SOCKET)
  say(`The server listens at ${listeners.map(listenerText).join(', ')}`)
  // systemd binds an address that the machine lacks, because the network may come up later.
  for (const listener of listeners) {
    if (typeof listener === 'string' || isOwnAddress(listener.host)) continue
    printWarning(`this machine has no address ${listener.host} now: check -l in ${CONFIG_FILE}`)
  }
}

function areSameAddresses(a: MemcachedConfig, b: MemcachedConfig): boolean {
  const textOf = ({
    listen,
    cport: port = STANDALONE.port,
    socket,
    socketMode,
    user,
  }: MemcachedConfig): string =>
    JSON.stringify(socket ? [socket, socketMode, user] : [listen, port])
  return textOf(a) === textOf(b)
}

/** Without `-l`, memcached listens on all addresses. */
async function listenersFor({
  listen,
  cport: port = STANDALONE.port,
  socket,
}: MemcachedConfig): Promise<ListenPoint[]> {
  if (socket) return [socket]
  const hasIpv6 = Boolean(readText('/proc/net/if_inet6'))
  const addresses = new Map<string, Address>()
  for (const each of listen ?? [{ host: '0.0.0.0' }, { host: '::' }]) {
    const ips = await findIps(io, each.host)
    if (ips.length === 0)
      throw new Error(
        `${each.host} does not resolve, so the addresses are unchanged: correct -l in ${CONFIG_FILE}`,
      )
    for (const host of ips.filter((ip) => hasIpv6 || !ip.includes(':'))) {
      const address = { port, ...each, host }
      addresses.set(addressText(address), address)
    }
  }
  return [...addresses.values()].filter(({ host, port }) => {
    const wildcard = host.includes(':') ? '::' : '0.0.0.0'
    return host === wildcard || !addresses.has(addressText({ host: wildcard, port }))
  })
}

/** The trial start cannot have memcached's addresses, so this makes the checks of the real start. */
export async function assertMayListen(
  listeners: readonly ListenPoint[],
  config: MemcachedConfig,
  overrides: MemcachedConfig,
): Promise<void> {
  const flags = { ...defaultsOf('serve'), ...config, ...overrides }
  const addresses = listeners.filter((each) => typeof each !== 'string')
  const inherited = { addresses, path: listeners.find((each) => typeof each === 'string') }
  const configured = { addresses: tcpAddresses(flags), path: flags.socket }
  const all = await besideInherited(io, inherited, configured, true).catch(() => null)
  if (!all || (flags.listen && (await openBeyond(io, inherited, configured)).length > 0)) {
    throw new Error(
      `memcached listens at ${listeners.map(listenerText).join(', ')}, but the options have changed since: restore the addresses in ${CONFIG_FILE} or ${ENVIRONMENT_FILE}, and change them after the takeover`,
    )
  }
  await assertFree(all.addresses.slice(addresses.length))
}

export function httpAddressOf(
  [first]: readonly ListenPoint[],
  { hip: host = STANDALONE.host, hport }: MemcachedConfig,
): Address | null {
  const port = hport ?? (typeof first === 'object' ? first.port + PORT_STEP : 0)
  return port === 0 ? null : { host, port }
}

/** @throws Error unless raftcached could take the running memcached's addresses. */
export async function examineMemcached(
  takeover: Takeover,
  config: MemcachedConfig,
): Promise<{ memcached: MemcachedPeer; listeners: ListenPoint[]; overrides: MemcachedConfig }> {
  const memcached = memcachedAt(takeover, firstListener(config))
  await assertIsService(memcached)
  const listeners = listenersOf(
    await askStats(memcached, 'settings'),
    await askStats(memcached, 'conns'),
  )
  const overrides = await serviceOverrides()
  await assertMayListen(listeners, config, overrides)
  return { memcached, listeners, overrides }
}

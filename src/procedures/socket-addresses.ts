/**
 * Keeps the socket unit at the addresses of memcached.conf, as raftcached-addresses.service.
 * A socket unit cannot restart while its service starts, so this runs between the service's stop and its start.
 */
import { besideInherited, openBeyond } from '../io/endpoints.ts'
import { findIps } from '../io/find-ips.ts'
import type { Address } from '../io/io.ts'
import { addressText, sleep } from '../io/io.ts'
import type { ListenPoint } from '../io/listen-points.ts'
import { listenerText } from '../io/listen-points.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { parseConfigFile } from '../options/config-file.ts'
import { PORT_STEP, STANDALONE } from '../options/defaults.ts'
import { tcpAddresses } from '../options/memcached.ts'
import { PREDECESSOR_FILE } from '../options/service-paths.ts'
import { defaultsOf } from '../options/table.ts'
import { NO_BYTES } from '../protocol/bytes.ts'
import { decodeOverlap } from '../protocol/overlap-state.ts'
import {
  APPLIED_CONFIG,
  CONFIG_COPY,
  CONFIG_FILE,
  ENVIRONMENT_FILE,
  SERVICE,
  SOCKET,
  SOCKET_DROP_IN,
  WORLD_READABLE,
} from './names.ts'
import type { ProcedureRun } from './run.ts'
import type { MemcachedConfig } from './service-options.ts'
import { serviceOverrides } from './service-options.ts'
import { ownerInDropIn, socketDropIn } from './units.ts'

const STOP_MS = 15_000
const POLL_MS = 20
const SET_GROUP_ID = 0o2000
const REMOVED_MARK = '/etc/raftcached/memcached.removed'
const DEFAULT_CONFIG = '/usr/share/memcached/memcached.conf.default'

/** Only a change counts, so an upgrade and a socket unit that was edited by hand move nothing. */
export async function applyAddresses(run: ProcedureRun): Promise<void> {
  const { host } = run
  const [{ command }] = await host.units(SERVICE)
  if (!command.join(' ').includes(CONFIG_COPY)) return
  const [original, copy] = [await host.readFile(CONFIG_FILE), await host.readFile(CONFIG_COPY)]
  const isReinstalled =
    (await host.stat(REMOVED_MARK)) &&
    original?.equals((await host.readFile(DEFAULT_CONFIG)) ?? NO_BYTES)
  const [bytes, path] = original && !isReinstalled ? [original, CONFIG_FILE] : [copy, CONFIG_COPY]
  if (!bytes) return
  // The server logs the warnings.
  const config = parseConfigFile(bytes, path, () => {})
  const applied = parseConfigFile(
    (await host.readFile(APPLIED_CONFIG)) ?? copy ?? bytes,
    APPLIED_CONFIG,
    () => {},
  )
  if (!areSameAddresses(config, applied)) {
    const overrides = await serviceOverrides(host)
    // The change stays due, in case the override is removed.
    if (areSameAddresses({ ...config, ...overrides }, { ...applied, ...overrides })) return
    return moveSocket(run, { ...config, ...overrides }, bytes, config.user === applied.user)
  }
  await host.writeFile(APPLIED_CONFIG, bytes)
}

export async function moveSocket(
  { host, operator }: ProcedureRun,
  config: MemcachedConfig,
  file: Buffer,
  keepsOwner = false,
): Promise<void> {
  const { socket, socketMode: mode, user = 'root' } = { ...defaultsOf('serve'), ...config }
  const listeners = await listenersFor(host, config)
  const access = socket ? { mode, ...(await socketOwner(host, socket, user, keepsOwner)) } : null
  await host.writeFile(SOCKET_DROP_IN, socketDropIn(listeners, access), WORLD_READABLE)
  // A socket that is not active starts after this unit.
  const [{ activeState }] = await host.units(SOCKET)
  await endPredecessor(host)
  if (activeState === 'active') await host.stop(SOCKET)
  await host.reload()
  await host.writeFile(APPLIED_CONFIG, file)
  if (activeState === 'active') await host.start(SOCKET, 'alone')
  operator.say(`The server listens at ${listeners.map(listenerText).join(', ')}`)
  // systemd binds an address that the machine lacks, because the network may come up later.
  for (const listener of listeners) {
    if (typeof listener === 'string' || host.isOwnAddress(listener.host)) continue
    operator.warn(`this machine has no address ${listener.host} now: check -l in ${CONFIG_FILE}`)
  }
}

/** The old process of an overlapping restart still has the old addresses. It stops once its file is gone. */
async function endPredecessor(host: ServiceHost): Promise<void> {
  const { pid, state } = decodeOverlap(`${await host.readFile(PREDECESSOR_FILE)}`) ?? {}
  if (pid === undefined || state === 'running') return
  await host.remove(PREDECESSOR_FILE)
  for (let left = STOP_MS / POLL_MS; left > 0 && (await host.isProcessOf(pid, SERVICE)); left--)
    await sleep(host.io.timers, POLL_MS)
}

/** As with memcached, a set-group-ID directory decides the group. */
async function socketOwner(
  host: ServiceHost,
  path: string,
  user: string,
  keepsOwner: boolean,
): Promise<{ uid: number; gid: number }> {
  const dropIn = keepsOwner ? await host.readFile(SOCKET_DROP_IN) : null
  const owner = ownerInDropIn(dropIn?.toString() ?? '') ?? (await host.userIds(user))
  const directory = await host.stat(path.slice(0, path.lastIndexOf('/')))
  return directory && directory.mode & SET_GROUP_ID ? { ...owner, gid: directory.gid } : owner
}

/** Gives the socket unit the addresses of the running memcached, from the next reload on. */
export async function adoptListeners(
  host: ServiceHost,
  listeners: readonly ListenPoint[],
): Promise<void> {
  const path = listeners.find((each) => typeof each === 'string')
  const access = path === undefined ? null : await host.stat(path)
  await host.writeFile(APPLIED_CONFIG, (await host.readFile(CONFIG_FILE)) ?? '')
  await host.writeFile(SOCKET_DROP_IN, socketDropIn(listeners, access), WORLD_READABLE)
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
async function listenersFor(
  machine: ServiceHost,
  { listen, cport: port = STANDALONE.port, socket }: MemcachedConfig,
): Promise<ListenPoint[]> {
  if (socket) return [socket]
  const hasIpv6 = Boolean((await machine.readFile('/proc/net/if_inet6'))?.length)
  const addresses = new Map<string, Address>()
  for (const each of listen ?? [{ host: '0.0.0.0' }, { host: '::' }]) {
    const ips = await findIps(machine.io, each.host)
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
  host: ServiceHost,
  listeners: readonly ListenPoint[],
  config: MemcachedConfig,
  overrides: MemcachedConfig,
): Promise<void> {
  const flags = { ...defaultsOf('serve'), ...config, ...overrides }
  const addresses = listeners.filter((each) => typeof each !== 'string')
  const inherited = { addresses, path: listeners.find((each) => typeof each === 'string') }
  const configured = { addresses: tcpAddresses(flags), path: flags.socket }
  const all = await besideInherited(host.io, inherited, configured, true).catch(() => null)
  if (!all || (flags.listen && (await openBeyond(host.io, inherited, configured)).length > 0)) {
    throw new Error(
      `memcached listens at ${listeners.map(listenerText).join(', ')}, but the options have changed since: restore the addresses in ${CONFIG_FILE} or ${ENVIRONMENT_FILE}, and change them after the takeover`,
    )
  }
  await host.assertFree(all.addresses.slice(addresses.length))
}

export function httpAddressOf(
  [first]: readonly ListenPoint[],
  { hip: host = STANDALONE.host, hport }: MemcachedConfig,
): Address | null {
  const port = hport ?? (typeof first === 'object' ? first.port + PORT_STEP : 0)
  return port === 0 ? null : { host, port }
}

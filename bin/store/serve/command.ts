/** `raftcached serve`: one process that takes the place of memcached. */

import { resolve } from 'node:path'
import type { Command } from 'commander'
import { withHttp } from '../../../src/http/app.ts'
import { EventLog } from '../../../src/http/events.ts'
import { type Address, addressText, isWildcardAddress } from '../../../src/io/io.ts'
import { socketAddress, throughSocket } from '../../../src/io/unix-address.ts'
import { isEvicting } from '../../../src/protocol/cluster/eviction-settings.ts'
import { slabBytes } from '../../../src/server/keystore/slabs.ts'
import { Server } from '../../../src/server/server.ts'
import { readSecretFile } from '../../lib/credentials/secret-file.ts'
import { watchTls, watchUsers } from '../../lib/credentials/security.ts'
import { VERSION } from '../../lib/environment.ts'
import { assertFree, assertLocal, assertSocketPath, io, limitHeap } from '../../lib/io.ts'
import { ADMIN_SOCKET, isLocalService, publishAddress } from '../../lib/local-service.ts'
import { cgroupWarning } from '../../lib/memory-limit.ts'
import { readPageFiles } from '../../lib/page-files.ts'
import { reportOpenPorts } from '../../lib/reachability.ts'
import {
  connectionsFor,
  failWith,
  loadLogger,
  runService,
  runUntilStopped,
} from '../../lib/service.ts'
import { addSysexitsFlag } from '../../lib/service-manager.ts'
import { defaultDirectory, serverName } from '../../lib/standalone.ts'
import { parseConfigFile } from './config-file.ts'
import { serveEndpoints } from './endpoints.ts'
import {
  addServeOptions,
  idleTimeoutS,
  ignoredOptions,
  type ServeFlags,
  tcpAddresses,
} from './options.ts'
import {
  becomeUser,
  idOf,
  isInBackground,
  isRoot,
  reportingStart,
  startInBackground,
  writePidFile,
} from './process.ts'
import { awaitJoinable, serveModeOf } from './role.ts'

const REMOVED =
  'removed from the cluster: stopping; this server rejoins if it is restarted, so also disable its socket unit'
const VOLATILE_CACHE_ENDED =
  'a member of a cluster has no volatile cache, so evictable items are stored on disk: remove --volatile-cache; unless cache mode is on, flush_all now removes the kept keys too'
const EVICTION_STAYS_OFF =
  'eviction stays off, because the stored items were not evictable; writes fail while memory is full: restart with an -m that holds all items (and -M to keep them), or run raftcached config evict all'
const EVICTION_IS_OFF =
  'the options differ from the stored setting evict, which applies: eviction stays off; add -M, or run raftcached config evict all'

export function register(program: Command): void {
  addServeOptions(addSysexitsFlag(program.command('serve')))
    .description("run a single durable server in place of memcached, with memcached's options")
    .option('--config <path>', "read options from a file like Debian's /etc/memcached.conf")
    .option('--check', 'validate the options and the files that they name, and exit')
    .addHelpText(
      'after',
      `
memcached's tuning options, such as -t and -f, are accepted and ignored. Flags and variables
override the options in --config. A -d in that file is ignored, as in Debian's scripts.

-I, -M, --keep, --except, --evict, --cache-mode and --when-full change the settings of
raftcached config, which persist. Each takes effect when it is new or has changed, so a restart
does not undo raftcached config.
In a cluster, they apply only to a cluster that this server bootstraps. If eviction was off, it is
turned on only by --evict, if the store is empty, or if -m is given and the items fit.
--volatile-cache holds only for this start, and removes the evictable items that are on disk.

It also accepts clients on the sockets that systemd passes to it. To add machines, see
raftcached invite --help.

Examples:
  raftcached serve -p 11211 -m 64 --keep _session_id: --cache-mode --when-full evict
  raftcached serve --config /etc/memcached.conf`,
    )
    .action((_, command: Command) =>
      runService('raftcached serve', async () => {
        const flags = await withConfigFile(command)
        if (flags.check) return check(flags)
        if (!flags.daemon || isInBackground) return reportingStart(() => serve(flags))
        process.stdout.write(`${await startInBackground(flags.logfile)}\n`)
      }),
    )
}

async function withConfigFile(command: Command): Promise<ServeFlags> {
  const isGiven = (name: string) => (command.getOptionValueSource(name) ?? 'default') !== 'default'
  const flags = command.opts<ServeFlags>()
  const { config: path } = flags
  const bytes = path === undefined ? null : await readSecretFile(io.disk, path, '--config')
  const inFile = bytes && path ? parseConfigFile(bytes, path) : {}
  const added = Object.entries(inFile).filter(([name]) => !isGiven(name))
  const isChosen = (name: string) => isGiven(name) || name in inFile
  return {
    ...flags,
    ...Object.fromEntries(added),
    hasOwnLimit: isChosen('memoryLimit'),
    givenPeer: {
      sip: isGiven('sip') ? flags.sip : inFile.sip,
      sport: isGiven('sport') ? flags.sport : inFile.sport,
    },
    hasOwnAddress: isChosen('listen') || isChosen('port'),
    overridesAddress: ['listen', 'port', 'unixSocket'].some(isGiven),
  }
}

/** Changes nothing, and works while another server holds the port and the data directory. */
async function check(flags: ServeFlags): Promise<void> {
  assertCompatible(flags)
  const listen = tcpAddresses(flags)
  assertHttpPort(flags, listen)
  await assertLocal(listen)
  if (flags.unixSocket !== undefined) assertSocketPath(flags.unixSocket)
  if (flags.data !== undefined) await io.disk.list(resolve(flags.data))
  if (isRoot() && flags.user !== undefined) idOf('-u', flags.user)
  const logger = await loadLogger('serve')
  const warning = cgroupWarning('-m', flags)
  if (warning) logger.warn({}, warning)
  await watchTls(io, logger, flags)
  if (flags.authFile !== undefined) await watchUsers(io, logger, flags.authFile)
  await serveModeOf(flags, listen, listen[0] ?? socketAddress(flags.unixSocket ?? ''), logger)
  process.stdout.write('the options are valid\n')
}

/** Starts the server. @returns the message that it logged. */
async function serve(flags: ServeFlags): Promise<string> {
  const { unixSocket, authFile, user } = flags
  assertCompatible(flags)
  const configured = { addresses: tcpAddresses(flags), path: unixSocket && resolve(unixSocket) }
  const endpoints = await serveEndpoints(configured, flags)
  const { addresses: listen, path: socketPath, areSocketsKept } = endpoints
  // A member of a cluster waits for a late network instead, by being restarted.
  if (!flags.join) await assertLocal(listen)
  const socket = socketPath === undefined ? null : { path: socketPath, mode: flags.unixMask }
  /** The Unix socket, if there is no TCP. */
  const path = listen.length === 0 ? (socketPath ?? null) : null
  const client = listen[0] ?? socketAddress(path ?? '')
  // The name selects the data directory, so it depends on the flags alone.
  const name = serverName(configured.path ?? `${configured.addresses[0]?.port}`)
  const directory = resolve(flags.data ?? defaultDirectory(name))

  // Load the program's files first: the user of -u may be unable to read them.
  const logger = new EventLog(await loadLogger(name, flags.verbose !== undefined), io.clock)
  const pageFiles = readPageFiles()
  if (isRoot()) await becomeUser(user, directory)

  if (endpoints.warning) logger.warn({}, endpoints.warning)
  const ignored = ignoredOptions(flags)
  if (flags.logfile !== undefined && !flags.daemon) ignored.push('logfile (it needs -d)')
  if (!flags.join && flags.clusterKey !== undefined) ignored.push('--cluster-key (it needs --join)')
  if (ignored.length > 0) logger.info({}, `these options have no effect: ${ignored.join(', ')}`)
  if ((flags.join || flags.cluster) && flags.volatileCache) logger.warn({}, VOLATILE_CACHE_ENDED)
  const warning = cgroupWarning('-m', flags)
  if (warning) logger.warn({}, warning)
  const { hport = path === null ? undefined : 0, httpHost = [] } = flags
  assertHttpPort(flags, listen)
  const httpFlags = { httpHost, ...(hport === undefined ? {} : { hport }) }
  const limits = await connectionsFor(logger, { ...httpFlags, maxConnections: flags.connLimit })
  const { tls, io: tcpIo } = await watchTls(io, logger, flags)
  const users = authFile === undefined ? undefined : await watchUsers(io, logger, authFile)
  const role = await serveModeOf(flags, listen, client, logger, directory)
  const stop = () => void process.kill(process.pid, 'SIGTERM')
  // memcached stops gracefully on this signal, whereas Node would open its debugger port.
  process.on('SIGUSR1', stop)

  const { clientMemory: clientMemoryBytes } = flags
  limitHeap(slabBytes)
  const { server, httpPort: port } = await runUntilStopped(directory, async () => {
    await awaitJoinable(role, flags, users, logger, directory)
    const server = await Server.start({
      io,
      logger,
      directory,
      client,
      listen,
      users,
      allowAnonymous: flags.allowAnonymous,
      closesWhenIsolated: flags.closeWhenIsolated,
      tls,
      version: VERSION,
      ...(socket ? { socket } : {}),
      adminSocket: isLocalService && path !== null ? ADMIN_SOCKET : undefined,
      // The server stores its settings before it listens, so a start that must fail fails here.
      beforeOpen: () =>
        assertFree(hport ? [...listen, { host: flags.hip, port: hport }] : listen, socket?.path),
      areSocketsKept,
      ...role,
      limits: {
        memoryBytes: flags.memoryLimit,
        diskReserveBytes: flags.diskReserve ?? null,
      },
      connectionsMax: limits.connectionsMax,
      backlog: flags.listenBacklog,
      clientMemoryBytes,
      idleTimeoutMs: 1_000 * idleTimeoutS(flags),
      ...(flags.enableShutdown ? { onShutdown: stop } : {}),
      onLeave: () => {
        logger.info({ directory }, role.token ? 'removed from the cluster: stopping' : REMOVED)
        stop()
      },
      onFailure: failWith(logger, directory),
    })
    const running = await withHttp(server, {
      logger,
      events: logger,
      tls,
      client,
      pageFiles,
      flags: httpFlags,
      host: flags.hip,
      // A load balancer would redirect clients to the port at --sip.
      isPrivate:
        flags.join !== undefined && flags.hip !== flags.sip && !isWildcardAddress(flags.hip),
      io: path === null ? tcpIo : throughSocket(io, client),
      httpConnectionsMax: limits.httpConnectionsMax,
      clientMemoryBytes,
    })
    // These files must exist when the service manager learns that the server is ready.
    if (flags.pidfile !== undefined) writePidFile(logger, resolve(flags.pidfile))
    if (isLocalService) publishAddress(logger, path ?? client)
    return running
  })
  await reportOpenPorts(server, logger, [...listen, { host: flags.hip, port: port ?? 0 }])
  server.admin.verbosity = flags.verbose ?? 0
  const { eviction, startOptions } = server.replica?.raft.config ?? {}
  const isOff = role.standalone?.evicts === true && !flags.evict && !isEvicting(eviction)
  const whyOff = isOff && (startOptions?.isEvictionDeferred ? EVICTION_STAYS_OFF : EVICTION_IS_OFF)
  if (whyOff) logger.warn({ directory }, whyOff)

  const page = port && `${tls ? 'https' : 'http'}://${addressText({ host: flags.hip, port })}`
  const where = [...listen.map(addressText), ...(socket ? [socket.path] : [])].join(', ')
  const message = `listening on ${where}; data in ${directory}${page ? `; web page at ${page}` : ''}`
  logger.info({ directory }, message)
  return [message, whyOff, warning].filter(Boolean).join('\n')
}

function assertHttpPort({ hip, hport }: ServeFlags, listen: readonly Address[]): void {
  if (!listen.some(({ host, port }) => host === hip && port === hport)) return
  throw new Error(`--hport ${hport} is the port for clients: choose another`)
}

function assertCompatible(flags: ServeFlags): void {
  const { disableEvictions, evict, cacheMode, volatileCache, whenFull } = flags
  if (disableEvictions && whenFull === 'evict')
    throw new Error('-M turns eviction off: remove either -M or --when-full evict')
  const isNone = evict?.[0] === 'none'
  if (disableEvictions && evict && !isNone)
    throw new Error('-M turns eviction off: remove either -M or --evict')
  if (!disableEvictions && !isNone) return
  const off = disableEvictions ? '-M' : '--evict none'
  if (cacheMode) throw new Error(`cache mode needs eviction: remove either ${off} or --cache-mode`)
  if (volatileCache) {
    throw new Error(`a volatile cache needs eviction: remove either ${off} or --volatile-cache`)
  }
}

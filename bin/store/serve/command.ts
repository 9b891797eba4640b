/** `raftcached serve`: one process that takes the place of memcached. */

import { resolve } from 'node:path'
import type { Command } from 'commander'
import { EventLog } from '../../../src/http/events.ts'
import { closeInherited } from '../../../src/io/inherited-connections.ts'
import {
  type InheritedSockets,
  inheritSockets,
  isInherited,
} from '../../../src/io/inherited-sockets.ts'
import { addressText, isLoopback, isWildcardAddress } from '../../../src/io/io.ts'
import { idOf } from '../../../src/io/run-program.ts'
import { socketAddress } from '../../../src/io/unix-address.ts'
import { PORT_STEP } from '../../../src/options/defaults.ts'
import { noKeysAt, offersKeysOverHttp } from '../../../src/options/http-keys.ts'
import { idleTimeoutS, ignoredOptions, tcpAddresses } from '../../../src/options/memcached.ts'
import { watchTls, watchUsers } from '../../lib/credentials/security.ts'
import { assertFree, assertLocal, assertSocketPath, io } from '../../lib/io.ts'
import { ADMIN_SOCKET, isLocalService, publishAddress } from '../../lib/local-service.ts'
import { readPageFiles } from '../../lib/page-files.ts'
import { runServer, stopGracefully } from '../../lib/run-server.ts'
import { loadLogger, runService } from '../../lib/service.ts'
import { addServiceOptions } from '../../lib/service-manager.ts'
import { defaultDirectory, serverName } from '../../lib/standalone.ts'
import { isInBackground, reportStart } from '../../lib/start-report.ts'
import { StartWatch } from '../../lib/start-watch.ts'
import { claimConnections } from './connection-store.ts'
import { watchEmptyStart } from './empty-start.ts'
import { serveEndpoints } from './endpoints.ts'
import type { ResolvedFlags } from './flags.ts'
import { assertCompatible, assertHttpPort, isClustered, resolveFlags } from './flags.ts'
import { addHelp } from './help.ts'
import { assertDistinctPorts } from './own-ports.ts'
import { Predecessor } from './predecessor.ts'
import { becomeUser, isRoot, reportingStart, startInBackground, writePidFile } from './process.ts'
import { Restart } from './restart.ts'
import { awaitCluster, serveRoleOf } from './role.ts'
import { evictionWarnings, overrideWarnings, settingWarnings } from './warnings.ts'

const REMOVED =
  'removed from the cluster: stopping; this server rejoins if it is restarted, so also disable its socket unit'

const WAITING_FOR_PEERS =
  'waiting for its peers, and not serving yet; with --logfile, the log says for which peers'

export function register(program: Command): void {
  addHelp(addServiceOptions(program.command('serve'), 'serve'))
    .description("run a single durable server in place of memcached, with memcached's options")
    .action((_, command: Command) => run(command))
}

function run(command: Command): Promise<void> {
  let startWatch: StartWatch | undefined
  const start = async (): Promise<void> => {
    const inherited = inheritSockets()
    claimConnections()
    if (inherited) startWatch = new StartWatch(inherited)
    const flags = await resolveFlags(command)
    if (startWatch) startWatch.timeoutMs = flags.requestTimeout
    if (flags.check) return check(flags)
    if (!flags.daemon || isInBackground())
      return reportingStart(() => serve(flags, inherited, startWatch))
    process.stdout.write(`${await startInBackground(flags.logfile)}\n`)
  }
  return runService('raftcached serve', start, (error, status) => startWatch?.failed(error, status))
}

/** Changes nothing, and works while another server holds the port and the data directory. */
async function check(flags: ResolvedFlags): Promise<void> {
  assertCompatible(flags)
  const listen = tcpAddresses(flags)
  await assertDistinctPorts(flags, listen)
  await assertLocal(listen)
  if (flags.socket !== undefined) assertSocketPath(flags.socket)
  if (flags.data !== undefined) await io.disk.list(resolve(flags.data))
  if (isRoot() && flags.user !== undefined) idOf('-u', flags.user)
  const logger = await loadLogger('serve')
  for (const warning of settingWarnings(flags)) logger.warn({}, warning)
  await watchTls(io, logger, flags)
  if (flags.authFile !== undefined) await watchUsers(io, logger, flags.authFile)
  await serveRoleOf(flags, listen, listen[0] ?? socketAddress(flags.socket ?? ''), logger)
  process.stdout.write('the options are valid\n')
}

/** Starts the server. @returns the message that it logged. */
async function serve(
  flags: ResolvedFlags,
  inherited: InheritedSockets | null,
  startWatch: StartWatch | undefined,
): Promise<string> {
  assertCompatible(flags)
  const configured = { addresses: tcpAddresses(flags), path: flags.socket && resolve(flags.socket) }
  const endpoints = await serveEndpoints(configured, flags, inherited)
  const { addresses: listen, path: socketPath, areSocketsKept } = endpoints
  // A member of a cluster waits for a late network instead, by being restarted.
  if (!flags.join) await assertLocal(listen)
  const socket = socketPath === undefined ? null : { path: socketPath, mode: flags.socketMode }
  /** The Unix socket, if there is no TCP. */
  const path = listen.length === 0 ? (socketPath ?? null) : null
  const client = listen[0] ?? socketAddress(path ?? '')
  const ownAddresses = listen.filter((address) => !isInherited(address))
  const ownPath = socketPath === inherited?.path ? undefined : socketPath
  // The name selects the data directory, so it depends on the flags alone.
  const name = serverName(configured.path ?? `${configured.addresses[0]?.port}`)
  const directory = resolve(flags.data ?? defaultDirectory(name))

  // Load the program's files first: the user of -u may be unable to read them.
  const logger = new EventLog(await loadLogger(name, flags.verbose !== undefined), io.clock)
  const pageFiles = readPageFiles()
  const warnings = settingWarnings(flags, inherited !== null)
  if (endpoints.warning) warnings.push(endpoints.warning)
  if (isRoot()) await becomeUser(flags.user, directory)

  const ignored = ignoredOptions(flags)
  if (flags.logfile !== undefined && !flags.daemon) ignored.push('logfile (it needs -d)')
  if (!isClustered(flags) && flags.clusterKey !== undefined)
    ignored.push('--cluster-key (it needs --peers or --join)')
  if (ignored.length > 0) logger.info({}, `these options have no effect: ${ignored.join(', ')}`)
  for (const warning of warnings) logger.warn({}, warning)
  const { hip, hport } = flags
  assertHttpPort(flags, listen)
  const predecessor = Predecessor.find(logger)
  const start = { directory, hasPredecessor: predecessor !== null }
  if (startWatch) startWatch.hasPredecessor = start.hasPredecessor
  if (startWatch) startWatch.port.isLocal = listen.every(({ host }) => isLoopback(host))
  const role = await serveRoleOf(flags, listen, client, logger, start)
  const startedEmptyIn = isLocalService ? await watchEmptyStart(io.disk, logger, directory) : null
  // memcached stops gracefully on this signal, whereas Node would open its debugger port.
  process.on('SIGUSR1', stopGracefully)

  const publishPid = (): void => {
    if (flags.pidfile !== undefined) writePidFile(logger, resolve(flags.pidfile))
  }
  const heldPort = areSocketsKept ? startWatch?.port : undefined
  const hasLostData = Boolean(startedEmptyIn?.())
  let restart: Restart | undefined
  const { server, httpPort: port } = await runServer(
    path === null ? flags : { hport: 0, ...flags },
    {
      command: 'serve',
      logger,
      setup: {
        ...role,
        directory,
        client,
        listen,
        ...(socket ? { socket } : {}),
        adminSocket: isLocalService && path !== null ? ADMIN_SOCKET : undefined,
        // The server stores its settings before it listens, so a start that must fail fails here.
        beforeOpen: () =>
          assertFree(hport ? [...ownAddresses, { host: hip, port: hport }] : ownAddresses, ownPath),
        areSocketsKept,
        heldPort,
        hasLostData,
        backlog: flags.listenBacklog,
        idleTimeoutMs: 1_000 * idleTimeoutS(flags),
      },
      http: {
        host: hip,
        pageFiles,
        whyNoKeys: offersKeysOverHttp(flags.given) ? undefined : noKeysAt(client.port + PORT_STEP),
        // A load balancer would redirect clients to the port at --sip.
        isPrivate: flags.join !== undefined && hip !== flags.sip && !isWildcardAddress(hip),
      },
      removedMessage: flags.cluster || flags.peers ? 'removed from the cluster: stopping' : REMOVED,
      startWatch,
      beforeStart: async (users, onWaiting) => {
        // The private server of a join inherits nothing, and leaves the stored connections to its successor.
        if (inherited) restart = new Restart(logger, flags.maxConnections)
        const persistsSessions = role.standalone?.persistsSessions === true
        const mayRelay = isClustered(flags) && !flags.join
        const preloaded = await predecessor?.succeed({ directory, persistsSessions, mayRelay })
        // A script may start the listed servers one after another.
        const onLate = (): void => {
          if (!flags.peers) return
          publishPid()
          reportStart({ isStarted: true, message: WAITING_FOR_PEERS })
        }
        const found = await awaitCluster(role, flags, {
          users,
          logger,
          onWaiting,
          onLate,
          heldPort: hasLostData ? undefined : heldPort,
          ...start,
        })
        return { ...found, preloaded }
      },
      aroundStop: (stopping, stop) => restart?.stop(stopping, stop) ?? stop(),
      beforeReady: async (started) => {
        closeInherited()
        if (startedEmptyIn) started.reports.startedEmptyIn = startedEmptyIn
        started.reports.settingWarnings = () => {
          const stored = started.replica?.raft.config
          const isComparable = stored && stored.members.length > 0
          return isComparable ? [...warnings, ...overrideWarnings(flags, stored)] : warnings
        }
        publishPid()
        if (isLocalService) publishAddress(logger, path ?? client)
        await restart?.enableOverlap(predecessor)
      },
    },
  )
  server.admin.verbosity = flags.verbose ?? 0
  const ofEviction = evictionWarnings(flags, server.replica?.raft.config ?? {})
  for (const warning of ofEviction) logger.warn({ directory }, warning)

  const page =
    port && `${flags.tlsCert ? 'https' : 'http'}://${addressText({ host: flags.hip, port })}`
  const where = [...listen.map(addressText), ...(socket ? [socket.path] : [])].join(', ')
  const message = `listening on ${where}; data in ${directory}${page ? `; web page at ${page}` : ''}`
  logger.info({ directory }, message)
  return [message, ...ofEviction, ...warnings].join('\n')
}

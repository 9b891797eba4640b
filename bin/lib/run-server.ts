/** Runs the process of `serve` or `addsrv`: a server, its credentials and its HTTP port. */

import type { Users } from '../../src/auth/users.ts'
import type { ServerParts } from '../../src/http/app.ts'
import { withHttp } from '../../src/http/app.ts'
import type { EventLog } from '../../src/http/events.ts'
import { limitHeap } from '../../src/io/heap.ts'
import { isSystemError } from '../../src/io/io.ts'
import { throughSocket } from '../../src/io/unix-address.ts'
import type { ServerFlags } from '../../src/options/table.ts'
import { slabBytes } from '../../src/server/keystore/slabs.ts'
import type { Server } from '../../src/server/server.ts'
import type { ServerSetup } from '../../src/server/start.ts'
import { startServer } from '../../src/server/start.ts'
import { moveCommandFor } from './command-line.ts'
import { watchTls, watchUsers } from './credentials/security.ts'
import { VERSION } from './environment.ts'
import { io } from './io.ts'
import { reportOpenPorts } from './reachability.ts'
import { connectionsFor, failWith, runUntilStopped } from './service.ts'
import type { StartWatch } from './start-watch.ts'

/** What differs between the two commands. */
export interface ServerProcess {
  readonly command: 'serve' | 'addsrv'
  readonly logger: EventLog
  readonly setup: Omit<ServerSetup, 'io' | 'logger' | 'onLeave' | 'onFailure'>
  readonly http: Pick<ServerParts, 'pageFiles' | 'isPrivate' | 'whyNoKeys'> & {
    readonly host: string
  }
  /** Logged when the server has been removed from its cluster. */
  readonly removedMessage: string
  /** Given if a service manager holds the sockets. */
  readonly startWatch?: StartWatch | undefined
  /** Waits for whatever the start needs. A signal ends the wait. @returns what it adds to the setup. */
  readonly beforeStart?: (
    users: Users | undefined,
    onWaiting: (why: string) => void,
  ) => Promise<Partial<ServerSetup>>
  /** Runs on a signal, and calls `stop`. The server may still be starting. */
  readonly aroundStop?: ((server: Server, stop: () => Promise<void>) => Promise<void>) | undefined
  /** Runs before the service manager learns that the server is ready. */
  readonly beforeReady?: (server: Server) => Promise<void> | void
}

export interface StartedServer {
  readonly server: Server
  /** 0 without HTTP. */
  readonly httpPort: number
}

export async function runServer(
  flags: ServerFlags,
  {
    command,
    logger,
    setup,
    http,
    removedMessage,
    startWatch,
    beforeStart,
    aroundStop = (_, stop) => stop(),
    beforeReady,
  }: ServerProcess,
): Promise<StartedServer> {
  const { directory, client, listen = [client] } = setup
  const { connectionsMax, httpConnectionsMax } = await connectionsFor(command, logger, flags)
  const { tls, io: tcpIo } = await watchTls(io, logger, flags)
  const sockets = startWatch?.sockets
  if (sockets) sockets.tls = tls
  const users =
    flags.authFile === undefined ? undefined : await watchUsers(io, logger, flags.authFile)
  limitHeap(slabBytes)
  let whyWaiting = (): string | null => null
  let starting: Server | undefined
  let awaited: Partial<ServerSetup> | undefined
  let hasStarted = false
  const start = (failStart: (error: Error) => void): Promise<Server> =>
    startServer(
      { ...flags, maxConnections: connectionsMax },
      {
        ...setup,
        ...awaited,
        io: startWatch?.io ?? io,
        logger,
        users,
        tls,
        followsFailure: startWatch?.followsFailure,
        version: VERSION,
        moveCommand: moveCommandFor(directory),
        ...(flags.enableShutdown ? { onShutdown: stopGracefully } : {}),
        onLeave: () => {
          logger.info({ directory }, removedMessage)
          stopGracefully()
        },
        onFailure: (error) => {
          // An exit at once would leave the clients in the backlog, attempt after attempt.
          if (sockets && !hasStarted && isSystemError(error)) failStart(error)
          else failWith(logger, directory)(error)
        },
      },
      (created) => {
        whyWaiting = () => created.whyStartWaits
        starting = created
      },
    )
  const startWithHttp = async (): ReturnType<typeof withHttp> => {
    void startWatch?.watch(() => whyWaiting())
    awaited = await beforeStart?.(users, (why) => {
      whyWaiting = () => why
    })
    const server = await new Promise<Server>((resolve, reject) =>
      start(reject).then(resolve, reject),
    ).catch(async (error) => {
      await starting?.abandonStart() // a member may have clients already
      throw error
    })
    hasStarted = true
    startWatch?.started()
    const running = await withHttp(server, {
      ...http,
      io: listen.length > 0 ? tcpIo : throughSocket(io, client),
      logger,
      events: logger,
      tls,
      client,
      flags,
      httpConnectionsMax,
      clientMemoryBytes: flags.clientMemory,
    })
    await beforeReady?.(server)
    return { ...running, stop: () => aroundStop(server, running.stop) }
  }
  const abandonStart = async (): Promise<void> => {
    const server = starting
    if (server) await aroundStop(server, () => server.abandonStart())
  }
  const { server, httpPort = 0 } = await runUntilStopped(directory, startWithHttp, abandonStart)
  await reportOpenPorts(server, logger, [...listen, { host: http.host, port: httpPort }])
  return { server, httpPort }
}

export function stopGracefully(): void {
  process.kill(process.pid, 'SIGTERM')
}

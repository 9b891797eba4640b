/**
 * Keeps client connections open across a restart, in systemd's file descriptor store. Node.js cannot
 * send descriptors, but `systemd-notify --fd` can. That flag and `$FDSTORE` both came with systemd 254.
 */
import { spawn } from 'node:child_process'
import { explain } from '../../../src/admin/explain.ts'
import { closeInherited, hasInheritedConnections } from '../../../src/io/inherited-connections.ts'
import { CONNECTION_NAME, FIRST_FD } from '../../../src/io/inherited-sockets.ts'
import type { DetachedStream } from '../../../src/io/io.ts'
import type { Server } from '../../../src/server/server.ts'
import { printError } from '../../lib/service-manager.ts'

/**
 * The unit's `RestartKillSignal=`. Every release stops gracefully on this signal. The unit of an older
 * release sends SIGTERM, so a downgrade stores no connection, which that release could not inherit.
 */
const RESTART_SIGNAL = 'SIGINT'
/** Linux passes at most 253 descriptors in one message. */
const BATCH_MAX = 250
const NOTIFY_MS = 10_000

/**
 * Await it before reading from an inherited connection. Otherwise a crash would pass a half-read
 * request to the next process, and a closed connection would stay open.
 */
export async function claimConnections(): Promise<void> {
  if (!hasInheritedConnections()) return
  await notify(['FDSTOREREMOVE=1', `FDNAME=${CONNECTION_NAME}`]).catch((error) => {
    reportLoss(error)
    closeInherited()
  })
}

export function storeConnectionsAtRestart(server: Server): void {
  const countMax = Number(process.env.FDSTORE)
  if (!(countMax > 0)) return
  process.prependListener(RESTART_SIGNAL, () => {
    server.storeConnections = (streams) => store(streams.slice(0, countMax))
  })
}

async function store(streams: readonly DetachedStream[]): Promise<void> {
  const fds = streams.map(({ fd }) => fd).filter((fd) => fd >= 0)
  const batches: Promise<void>[] = []
  while (fds.length > 0) {
    const batch = fds.splice(0, BATCH_MAX)
    const flags = batch.map((_, at) => `--fd=${FIRST_FD + at}`)
    // With polling, systemd would discard the last requests of a client that has disconnected.
    batches.push(
      notify([`--fdname=${CONNECTION_NAME}`, ...flags, 'FDPOLL=0'], batch).catch(reportLoss),
    )
  }
  await Promise.all(batches)
}

/** Resolves once systemd has processed the message. */
async function notify(args: readonly string[], fds: readonly number[] = []): Promise<void> {
  const child = spawn('systemd-notify', args, {
    stdio: ['ignore', 'ignore', 'ignore', ...fds],
    timeout: NOTIFY_MS,
  })
  await new Promise((resolve, reject) => child.once('exit', resolve).once('error', reject))
  const { exitCode: status, signalCode: signal } = child
  if (status !== 0) throw new Error(`it ended with ${signal ?? `status ${status}`}`)
}

function reportLoss(error: unknown): void {
  printError(
    `this restart closes open connections, because systemd-notify has failed (${explain(error)}): check that the unit has NotifyAccess=all\n`,
  )
}

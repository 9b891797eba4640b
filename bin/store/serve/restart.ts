/**
 * The old process's side of `systemctl restart`. It always passes its connections on. If it may, it also
 * dismisses its stand-in, and serves until the new process has loaded its code and its data.
 * overlap-state.ts has the states.
 */
import fs from 'node:fs'
import { explain } from '../../../src/admin/explain.ts'
import { stopInheriting } from '../../../src/io/inherited-connections.ts'
import { sleep } from '../../../src/io/io.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { appointStandIn, type StandIn } from '../../../src/io/stand-in.ts'
import { PREDECESSOR_FILE } from '../../../src/options/service-paths.ts'
import { JOURNAL_FILE } from '../../../src/procedures/names.ts'
import { encodeRunning, encodeState, TOUCH_MS } from '../../../src/protocol/overlap-state.ts'
import type { Server } from '../../../src/server/server.ts'
import { io, spareMemoryBytes } from '../../lib/io.ts'
import { isLocalService } from '../../lib/local-service.ts'
import { whatIsUnfinished } from '../../lib/stopped-service.ts'
import { hasConnectionStore, openQueues } from './connection-store.ts'
import { prepareOverlap } from './overlap-plan.ts'
import type { Predecessor } from './predecessor.ts'
import { isRestartCancelled } from './unit-processes.ts'

/** The unit's `RestartKillSignal=`. Every release stops gracefully on this signal. */
const RESTART_SIGNAL = 'SIGINT'
/** The unit sends this signal before a stop. */
const OVERLAP_SIGNAL = 'SIGURG'
/** How long to wait for the new process, plus a multiple of the time that the snapshot has taken. */
const SUCCESSOR = { ms: 60_000, snapshotFactor: 3 } as const
/** A disk that fills or stalls would hold the snapshot until systemd's timeout. */
const SNAPSHOT_MS = 120_000
const SLOW_SNAPSHOT = 'the snapshot has not been written in time'

export class Restart {
  readonly #logger: Logger
  readonly #connectionsMax: number
  #standIn: Promise<StandIn> | null = null
  #isRestart = false
  #mayOverlap = false
  #isStopping = false
  #isOverlapping = false
  /** Resolves when the new process, or a stop of the unit, ends the overlap. */
  readonly #terminated: Promise<unknown>

  constructor(logger: Logger, connectionsMax: number) {
    this.#logger = logger
    this.#connectionsMax = connectionsMax
    process.on(OVERLAP_SIGNAL, () => {
      this.#mayOverlap = true
    })
    process.prependListener(RESTART_SIGNAL, () => {
      this.#isRestart = true
    })
    this.#terminated = new Promise((resolve) => process.once('SIGTERM', resolve))
  }

  /** Lets the next restart overlap. Await it before systemd learns that the server is ready. */
  async enableOverlap(predecessor: Predecessor | null): Promise<void> {
    if (!isLocalService || !hasConnectionStore()) return
    await predecessor?.awaitExit() // the file names only one process
    if (this.#isStopping) return
    this.#standIn = recordAndAppoint()
    await this.#standIn.catch(() => {}) // the restart reports the failure
  }

  /** @param stop Stops the server and its other ports. */
  async stop(server: Server, stop: () => Promise<void>): Promise<void> {
    this.#isStopping = true
    // A late stand-in would take the place of the next process.
    await this.#standIn?.catch(() => {})
    const mayRestart = this.#isRestart && server.isListening
    const queues = mayRestart
      ? await openQueues(server.connectionCount, this.#connectionsMax)
      : null
    if (!queues) return stop()
    server.keepsConnections = true
    await this.#overlap(server).catch((error) => {
      this.#logger.warn({}, `clients wait during this whole restart, because ${explain(error)}`)
    })
    stopInheriting()
    await stop()
    // An abandoned start keeps the lock until the exit.
    if (this.#isOverlapping && server.hasUnlocked) announceRelease()
    queues.send(server.keptConnections)
  }

  /** Resolves when this process has to stop. @throws Error if the two processes cannot overlap. */
  async #overlap(server: Server): Promise<void> {
    const { replica, willRelay } = server
    const standIn = this.#mayOverlap && (await this.#standIn)
    if (!replica || !standIn) return
    await assertNoProcedure()
    const startMs = io.clock.monotonicMs()
    const state = await prepareOverlap({
      itemBytes: replica.machine.items.bytes,
      spareBytes: spareMemoryBytes(),
      willRelay,
      onRelay: (why) =>
        this.#logger.warn(
          {},
          `other members have to serve the clients during this restart, because ${why}`,
        ),
      transferLeadership: () => replica.admin.transferLeadership(),
      writeSnapshot: () =>
        Promise.race([replica.checkpoint(), failAfter(SNAPSHOT_MS, SLOW_SNAPSHOT)]),
    })
    const waitMs = SUCCESSOR.ms + SUCCESSOR.snapshotFactor * (io.clock.monotonicMs() - startMs)
    // Writing a missing file would not name this process, which nobody could end then.
    fs.accessSync(PREDECESSOR_FILE)
    fs.appendFileSync(PREDECESSOR_FILE, encodeState(state))
    this.#isOverlapping = true
    standIn.dismiss()
    this.#logger.info(
      {},
      'restarting: serving until the new process is ready, which is why systemd reports a left-over process',
    )
    const late = failAfter(waitMs, 'the new process has not become ready in time')
    await Promise.race([this.#terminated, touchFile(), this.#awaitCancellation(server), late])
    replica.skipLastFiles()
  }

  async #awaitCancellation(server: Server): Promise<void> {
    do await sleep(io.timers, TOUCH_MS)
    while (!server.isStopped && !(await isRestartCancelled()))
    if (server.isStopped) return
    this.#logger.info({}, 'stopping, because the restart has been cancelled')
    // No process would read the queues.
    server.keepsConnections = false
  }
}

async function recordAndAppoint(): Promise<StandIn> {
  fs.writeFileSync(PREDECESSOR_FILE, encodeRunning(process.pid))
  return appointStandIn()
}

/** A takeover, an invite, a join and a leave rely on a stop that ends the server. */
async function assertNoProcedure(): Promise<void> {
  if (!fs.existsSync(JOURNAL_FILE)) return
  const what = (await whatIsUnfinished(io.disk)) ?? 'it is damaged: remove the file'
  throw new Error(`${JOURNAL_FILE} exists, and ${what}`)
}

function failAfter(ms: number, why: string): Promise<never> {
  return new Promise((_, reject) => setTimeout(() => reject(new Error(why)), ms))
}

/** Does not use the thread pool, which a stalled disk may occupy. Resolves once the file is gone. */
function touchFile(): Promise<void> {
  return new Promise((resolve) => {
    setInterval(() => {
      try {
        fs.utimesSync(PREDECESSOR_FILE, new Date(), new Date())
      } catch {
        resolve()
      }
    }, TOUCH_MS)
  })
}

function announceRelease(): void {
  try {
    fs.appendFileSync(PREDECESSOR_FILE, encodeState('released'))
  } catch {
    // The new process waits for the exit instead.
  }
}

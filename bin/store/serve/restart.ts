/**
 * The old process's side of `systemctl restart`. It always passes its connections on. If it may, it also
 * resigns as the unit's main process, and serves until the new process has loaded its code and its data.
 * See docs/internals/design/restarts.md.
 */
import { spawn } from 'node:child_process'
import fs from 'node:fs'
import { explain } from '../../../src/admin/explain.ts'
import { stopInheriting } from '../../../src/io/inherited-connections.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { PREDECESSOR_FILE } from '../../../src/options/service-paths.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import { PEAK_BASE_BYTES } from '../../../src/server/limits/peak-memory.ts'
import type { Server } from '../../../src/server/server.ts'
import { io, spareMemoryBytes } from '../../lib/io.ts'
import { isLocalService } from '../../lib/local-service.ts'
import { openQueues } from './connection-store.ts'
import { PREDECESSOR_WORDS, TOUCH_MS } from './predecessor.ts'

/** The unit's `RestartKillSignal=`. Every release stops gracefully on this signal. */
const RESTART_SIGNAL = 'SIGINT'
/**
 * The unit sends this signal before a restart that may overlap, and again once systemd has let this process
 * go. Older releases ignore the signal, and their units, which would kill this process, do not send it.
 */
const OVERLAP_SIGNAL = 'SIGURG'
/** How long to wait for that second signal. An older systemd ignores the resignation. */
const RESIGN_MS = 5_000
/** How long to wait for the new process, plus a multiple of the time that the snapshot has taken. */
const SUCCESSOR = { ms: 60_000, snapshotFactor: 3 } as const
/** A disk that fills or stalls would hold the snapshot until systemd's timeout. */
const SNAPSHOT_MS = 120_000
const SLOW_SNAPSHOT = 'the snapshot has not been written in time'
/** The memory of loaded items, relative to their size. */
const LOADED_FACTOR = 1.3

export class Restart {
  readonly #logger: Logger
  readonly #connectionsMax: number
  #overlapSignalCount = 0
  #isRestart = false
  #hasResigned = false
  /** Resolves when the new process, or a stop of the unit, ends the overlap. */
  readonly #terminated: Promise<unknown>

  constructor(logger: Logger, connectionsMax: number) {
    this.#logger = logger
    this.#connectionsMax = connectionsMax
    process.on(OVERLAP_SIGNAL, () => this.#overlapSignalCount++)
    process.prependListener(RESTART_SIGNAL, () => {
      this.#isRestart = true
    })
    this.#terminated = new Promise((resolve) => process.once('SIGTERM', resolve))
  }

  /** @param stop Stops the server and its other ports. */
  async stop(server: Server, stop: () => Promise<void>): Promise<void> {
    const mayRestart = this.#isRestart && server.isListening
    const queues = mayRestart
      ? await openQueues(server.connectionCount, this.#connectionsMax)
      : null
    if (!queues) return stop()
    server.keepsConnections = true
    if (this.#overlapSignalCount > 0 && isLocalService) {
      await this.#overlap(server).catch((error) => {
        this.#logger.warn({}, `clients wait during this whole restart, because ${explain(error)}`)
      })
    }
    stopInheriting()
    await stop()
    // An abandoned start keeps the lock until the exit.
    if (this.#hasResigned && server.hasUnlocked) announceRelease()
    queues.send(server.keptConnections)
  }

  /** Resolves when this process has to stop. @throws Error if the two processes cannot overlap. */
  async #overlap(server: Server): Promise<void> {
    const { replica, willRelay } = server
    if (!replica) return
    assertMemory(PEAK_BASE_BYTES + (willRelay ? 0 : LOADED_FACTOR * replica.machine.items.bytes))
    // Clients wait for an election too, so that must not add to the pause of the handover.
    await replica.admin.transferLeadership()
    const startMs = io.clock.monotonicMs()
    if (!willRelay)
      await Promise.race([replica.checkpoint(), failAfter(SNAPSHOT_MS, SLOW_SNAPSHOT)])
    const waitMs = SUCCESSOR.ms + SUCCESSOR.snapshotFactor * (io.clock.monotonicMs() - startMs)
    const words = willRelay ? [] : [PREDECESSOR_WORDS.preload]
    fs.writeFileSync(PREDECESSOR_FILE, `${[process.pid, ...words].join('\n')}\n`)
    this.#hasResigned = true
    this.#logger.info(
      {},
      'restarting: serving until the new process is ready, which is why systemd reports a left-over process',
    )
    const late = failAfter(waitMs, 'the new process has not become ready in time')
    await Promise.race([this.#terminated, this.#resign(), late])
    replica.skipLastFiles()
  }

  /** Resolves if the file disappears. @throws Error if systemd ignores the resignation. */
  #resign(): Promise<void> {
    const signalCount = this.#overlapSignalCount
    return new Promise((resolve, reject) => {
      // An orphan names itself as the main process and exits, so systemd takes the service for stopped.
      spawn('setsid', ['--fork', 'systemd-notify', '--pid=self'], { stdio: 'ignore' }).on(
        'error',
        reject,
      )
      setTimeout(() => {
        if (this.#overlapSignalCount === signalCount)
          reject(new Error('this version of systemd does not let two processes overlap'))
      }, RESIGN_MS)
      setInterval(() => touchFile() || resolve(), TOUCH_MS)
    })
  }
}

function failAfter(ms: number, why: string): Promise<never> {
  return new Promise((_, reject) => setTimeout(() => reject(new Error(why)), ms))
}

function assertMemory(neededBytes: number): void {
  const spareBytes = spareMemoryBytes()
  if (neededBytes <= spareBytes) return
  throw new Error(
    `a second process would need ${Math.ceil(neededBytes / MIB)} MiB of memory, and only ${Math.floor(spareBytes / MIB)} MiB are free`,
  )
}

/** Does not use the thread pool, which a stalled disk may occupy. @returns false if the file is gone. */
function touchFile(): boolean {
  try {
    fs.utimesSync(PREDECESSOR_FILE, new Date(), new Date())
    return true
  } catch {
    return false
  }
}

function announceRelease(): void {
  try {
    fs.appendFileSync(PREDECESSOR_FILE, `${PREDECESSOR_WORDS.released}\n`)
  } catch {
    // The new process waits for the exit instead.
  }
}

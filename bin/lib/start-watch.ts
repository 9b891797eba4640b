/**
 * Limits how long clients wait in a service manager's sockets while the server cannot start.
 *
 * Clients wait out a short outage, because an error may log a user out. After that, they get the cause as
 * an error. A failed start still ends the process, so that the service manager notices it and tries again.
 */

import { explain } from '../../src/admin/explain.ts'
import { DiskStall } from '../../src/io/disk-stall.ts'
import { closeInherited } from '../../src/io/inherited-connections.ts'
import type { InheritedSockets } from '../../src/io/inherited-sockets.ts'
import { type Io, sleep } from '../../src/io/io.ts'
import type { ListenPoint } from '../../src/io/listen-points.ts'
import { defaultsOf } from '../../src/options/table.ts'
import { HeldSockets } from '../../src/server/memcached/held-sockets.ts'
import { forgetFailedStarts, hasFailedStart, recordFailedStart } from './failed-starts.ts'
import { InheritedPort } from './held-port.ts'
import { io } from './io.ts'
import { EXIT_CONFIG } from './launch.ts'
import { isLocalService, publishAddress } from './local-service.ts'
import { printError } from './service-manager.ts'
import { exit, onStopSignal } from './signals.ts'

const POLL_MS = 100
/** The part of the timeout that may have passed before this process began. */
const EARLIER_MS = 400
/** The part of the timeout that is left for the service manager's pauses, and for a slower attempt. */
const RESTART_MS = 1_500
/** How long a process refuses clients before it makes way for the next attempt. */
const REFUSAL_MS = 2_000
/** A change on the disk that takes less time counts as a part of loading. */
const STALL_MS = 2_000
const WHY_STALLED = "the disk of its data directory has stalled: see the system's log"

export class StartWatch {
  readonly sockets: HeldSockets
  readonly port = new InheritedPort()
  /** The server has to start with this network and this disk. */
  readonly io: Io
  /** The default applies until the options have been read. */
  timeoutMs: number = defaultsOf('serve').requestTimeout
  /** Whether the previous process has been serving the clients while this process began. */
  hasPredecessor = false
  readonly followsFailure = hasFailedStart()
  readonly #points: readonly ListenPoint[]
  readonly #stall = new DiskStall(io.disk, io.clock)
  #isOver = false
  #isRefusing = false

  constructor({ addresses, path }: InheritedSockets) {
    this.#points = path === undefined ? addresses : [...addresses, path]
    this.sockets = new HeldSockets(io.network, io.timers, this.#points)
    this.io = { ...io, network: this.sockets.network, disk: this.#stall.disk }
  }

  /** @param whyWaiting Returns null while the start makes progress, as when it loads data. */
  async watch(whyWaiting: () => string | null): Promise<void> {
    let waitedMs = EARLIER_MS + (this.hasPredecessor ? 0 : uptimeMs())
    let resumedMs = Number.NEGATIVE_INFINITY
    while (!this.#isOver) {
      const beforeMs = uptimeMs()
      await sleep(io.timers, POLL_MS)
      if (this.#isOver) return
      // A change cannot advance while this process is frozen, so that time is no stall.
      if (uptimeMs() - beforeMs > STALL_MS / 2) {
        resumedMs = uptimeMs()
        continue
      }
      const why = whyWaiting()
      const stalledMs = Math.min(this.#stall.durationMs, uptimeMs() - resumedMs)
      if (why !== null) {
        waitedMs += uptimeMs() - beforeMs
        if (waitedMs >= this.timeoutMs) await this.#refuse(why)
      } else if (stalledMs >= Math.max(STALL_MS, this.timeoutMs - waitedMs)) {
        await this.#refuse(WHY_STALLED)
      }
    }
  }

  started(): void {
    this.#isOver = true
    this.#stall.stop()
    forgetFailedStarts()
  }

  /** Ends the process, at once if the clients can wait for another attempt, or if none will follow. */
  async failed(error: unknown, exitStatus: number): Promise<void> {
    this.#isOver = true
    if (exitStatus !== EXIT_CONFIG && !this.#mayClientsWait() && !this.sockets.areTakenOver) {
      this.sockets.withhold()
      onStopSignal(() => exit(0))
      await this.#refuse(error)
      await sleep(io.timers, REFUSAL_MS)
    }
    exit(exitStatus)
  }

  #mayClientsWait(): boolean {
    const attemptMs = uptimeMs()
    const nextFailureMs = recordFailedStart(attemptMs) + RESTART_MS + attemptMs
    return nextFailureMs < this.timeoutMs
  }

  async #refuse(cause: unknown): Promise<void> {
    const warn = (_: object, text: string): void => printError(`${text}\n`)
    const [first] = this.#points
    if (isLocalService && first && !this.#isRefusing) publishAddress({ warn }, first)
    // On a socket, the record of the failed starts has taken the place of the port's.
    if (isLocalService) this.port.recordRefusal()
    this.#isRefusing = true
    await this.sockets.refuse(explain(cause))
    closeInherited()
  }
}

function uptimeMs(): number {
  return 1_000 * process.uptime()
}

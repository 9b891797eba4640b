/** The new process's side of an overlapping restart. overlap-state.ts has the states. */
import fs from 'node:fs'
import { sleep } from '../../../src/io/io.ts'
import { prepareLocking } from '../../../src/io/lock.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { PREDECESSOR_FILE } from '../../../src/options/service-paths.ts'
import { decodeOverlap, type OverlapRecord, TOUCH_MS } from '../../../src/protocol/overlap-state.ts'
import { type Preloaded, preload } from '../../../src/server/replica/preload.ts'
import { io, readOrEmpty } from '../../lib/io.ts'
import { isLocalService } from '../../lib/local-service.ts'
import { isInThisUnit } from './unit-processes.ts'

/** An old process that has not touched the file for this long is killed, which loses no acknowledged write. */
const FROZEN_MS = 3_000
const POLL_MS = 2
/** After this long, the start goes on, and fails if the directory is still locked. */
const RELEASE_MS = 30_000

interface Start {
  readonly directory: string
  readonly persistsSessions: boolean
  /** Whether other members can serve the clients while this process loads its data. */
  readonly mayRelay: boolean
}

export class Predecessor {
  readonly #pid: number
  readonly #logger: Logger
  readonly #ended = new AbortController()

  private constructor(pid: number, logger: Logger) {
    this.#pid = pid
    this.#logger = logger
  }

  /** @returns null unless the previous process of this unit still runs. */
  static find(logger: Logger): Predecessor | null {
    const pid = isLocalService ? readRecord()?.pid : undefined
    if (pid === undefined || pid === process.pid || !isInThisUnit(pid)) return null
    const predecessor = new Predecessor(pid, logger)
    void predecessor.#killIfFrozen().then(() => predecessor.#ended.abort())
    return predecessor
  }

  /**
   * Prepares the start, and then makes the old process stop.
   * Resolves once this process can lock the directory and open the ports.
   */
  async succeed({ directory, persistsSessions, mayRelay }: Start): Promise<Preloaded | undefined> {
    // If the old process dies, nobody serves during the rest of a preload.
    const signal = mayRelay ? this.#ended.signal : undefined
    // The start itself reports a snapshot that cannot be read.
    const preloaded =
      readRecord()?.state === 'preload'
        ? await preload(io, directory, persistsSessions, signal).catch(() => undefined)
        : undefined
    await prepareLocking()
    this.#signal('SIGTERM')
    await this.#awaitExitOr(() => readRecord()?.state === 'released')
    return preloaded
  }

  awaitExit(): Promise<void> {
    return this.#awaitExitOr(() => false)
  }

  async #awaitExitOr(isEnough: () => boolean): Promise<void> {
    const endMs = io.clock.monotonicMs() + RELEASE_MS
    while (isInThisUnit(this.#pid) && !isEnough()) {
      if (io.clock.monotonicMs() >= endMs) return this.#signal('SIGKILL')
      await sleep(io.timers, POLL_MS)
    }
  }

  /** Resolves once the old process has ended. Polls are counted, so a pause of both processes kills none. */
  async #killIfFrozen(): Promise<void> {
    let touchedMs: number | undefined
    for (let silentMs = 0; silentMs < FROZEN_MS; silentMs += TOUCH_MS) {
      await new Promise((resolve) => setTimeout(resolve, TOUCH_MS).unref())
      if (!isInThisUnit(this.#pid)) return
      const latestMs = fs.statSync(PREDECESSOR_FILE, { throwIfNoEntry: false })?.mtimeMs
      if (latestMs !== touchedMs) silentMs = 0
      touchedMs = latestMs
    }
    this.#logger.warn({}, `killing the previous process, ${this.#pid}, which does not respond`)
    this.#signal('SIGKILL')
  }

  #signal(signal: NodeJS.Signals): void {
    try {
      if (isInThisUnit(this.#pid)) process.kill(this.#pid, signal)
    } catch {
      // It has just exited.
    }
  }
}

function readRecord(): OverlapRecord | null {
  return decodeOverlap(readOrEmpty(PREDECESSOR_FILE))
}

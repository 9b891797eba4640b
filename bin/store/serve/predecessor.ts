/**
 * The file by which the two processes of an overlapping restart find each other, and the new process's
 * side of that restart. restart.ts has the old process's side.
 *
 * The file has the old process's ID, and then one word per line. The old process touches the file
 * regularly, and stops if the file disappears.
 */
import fs from 'node:fs'
import { sleep } from '../../../src/io/io.ts'
import { prepareLocking } from '../../../src/io/lock.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { PREDECESSOR_FILE } from '../../../src/options/service-paths.ts'
import { type Preloaded, preload } from '../../../src/server/replica/preload.ts'
import { io, readOrEmpty } from '../../lib/io.ts'
import { isLocalService } from '../../lib/local-service.ts'

export const PREDECESSOR_WORDS = {
  /** The snapshot is current, and fits in memory a second time. */
  preload: 'preload',
  /** The old process has closed its ports, and has unlocked the data directory. */
  released: 'released',
} as const
export const TOUCH_MS = 200
/** An old process that has not touched the file for this long is killed, which loses no acknowledged write. */
const FROZEN_MS = 3_000
const POLL_MS = 2
/** After this long, the start goes on, and fails if the directory is still locked. */
const RELEASE_MS = 30_000

export class Predecessor {
  readonly #pid: number
  readonly #logger: Logger

  private constructor(pid: number, logger: Logger) {
    this.#pid = pid
    this.#logger = logger
  }

  /** @returns null unless the previous process of this unit still runs. */
  static find(logger: Logger): Predecessor | null {
    const pid = isLocalService ? Number.parseInt(readOrEmpty(PREDECESSOR_FILE), 10) : 0
    if (!(pid > 0) || pid === process.pid || !isInThisUnit(pid)) return null
    const predecessor = new Predecessor(pid, logger)
    void predecessor.#killIfFrozen()
    return predecessor
  }

  /**
   * Prepares the start, and then makes the old process stop.
   * Resolves once this process can lock the directory and open the ports.
   */
  async succeed(directory: string, persistsSessions: boolean): Promise<Preloaded | undefined> {
    const isOffered = this.#has(PREDECESSOR_WORDS.preload)
    // The start itself reports a snapshot that cannot be read.
    const preloaded = isOffered
      ? await preload(io, directory, persistsSessions).catch(() => undefined)
      : undefined
    await prepareLocking()
    await this.#relieve()
    return preloaded
  }

  async #relieve(): Promise<void> {
    const endMs = io.clock.monotonicMs() + RELEASE_MS
    this.#signal('SIGTERM')
    while (isInThisUnit(this.#pid) && !this.#has(PREDECESSOR_WORDS.released)) {
      if (io.clock.monotonicMs() >= endMs) return this.#signal('SIGKILL')
      await sleep(io.timers, POLL_MS)
    }
  }

  /** systemd no longer watches the old process. Polls are counted, so a pause of both processes kills none. */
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

  #has(word: string): boolean {
    return readOrEmpty(PREDECESSOR_FILE).split('\n').includes(word)
  }

  #signal(signal: NodeJS.Signals): void {
    try {
      if (isInThisUnit(this.#pid)) process.kill(this.#pid, signal)
    } catch {
      // It has just exited.
    }
  }
}

/** The ID of a process that was killed may belong to another process by now. */
function isInThisUnit(pid: number): boolean {
  const groupOf = (name: number | 'self'): string | undefined =>
    /^0::.*/m.exec(readOrEmpty(`/proc/${name}/cgroup`))?.[0]
  const group = groupOf(pid)
  return group !== undefined && group === groupOf('self')
}

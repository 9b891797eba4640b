/**
 * Reloads files when they change.
 *
 * Polling also works through replaced symbolic links, as in Kubernetes, and on network file
 * systems. Files are reloaded only after two identical polls, so that none is read half-written.
 */
import { promises as fs } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { explain } from '../../../src/admin/explain.ts'
import type { Logger } from '../../../src/io/logger.ts'

const POLL_MS = 700
/** The interval after a change. */
const SETTLE_MS = 200

export interface Watched<T> {
  readonly paths: readonly string[]
  /** @throws Error that says what is wrong with the files. */
  readonly read: () => Promise<T>
  /** Applies the new contents. @returns the message to log. */
  readonly onChange: (value: T) => string
}

/**
 * If a reload fails, the error is logged and the previous contents stay in use.
 * @returns the initial contents. @throws if the initial `read` throws.
 */
export async function watchFiles<T>(logger: Logger, watched: Watched<T>): Promise<T> {
  const stamp = await stampOf(watched.paths)
  const first = await watched.read()
  void follow(logger, watched, stamp)
  return first
}

async function follow<T>(logger: Logger, { paths, read, onChange }: Watched<T>, first: string) {
  let [loaded, last, reported] = [first, first, '']
  for (;;) {
    await delay(last === loaded ? POLL_MS : SETTLE_MS, null, { ref: false })
    const before = last
    last = await stampOf(paths)
    if (last !== before || last === loaded) continue
    try {
      const value = await read()
      if ((await stampOf(paths)) !== last) continue
      logger.info({}, onChange(value))
      loaded = last
      reported = ''
    } catch (error) {
      // Retry even without a change: the cause may be transient, like a lack of file descriptors.
      const why = explain(error)
      if (reported !== last + why) logger.error({}, `${why}; what was read before stays in use`)
      reported = last + why
    }
  }
}

/** A string that differs after each change. It is constant for a pipe, which is read only once. */
async function stampOf(paths: readonly string[]): Promise<string> {
  const stamps: string[] = []
  for (const path of paths) {
    const file = await fs.stat(path, { bigint: true }).catch(() => null)
    stamps.push(file?.isFile() ? `${file.ino} ${file.size} ${file.mtimeNs} ${file.ctimeNs}` : '-')
  }
  return stamps.join()
}

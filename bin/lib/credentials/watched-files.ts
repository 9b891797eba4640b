/**
 * Reads files again when they have changed.
 *
 * It looks at them five times a second, which also works through symbolic links that are replaced, as in
 * Kubernetes, and on network file systems. A change counts once the files have stayed the same for two
 * looks, so that none is read while it is being written.
 */
import { promises as fs } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { explain } from '../../../src/admin/explain.ts'
import type { Logger } from '../../../src/io/logger.ts'

const LOOK_MS = 200

export interface Watched<T> {
  readonly paths: readonly string[]
  /** @throws Error that says what is wrong with the files. */
  readonly read: () => Promise<T>
  /** Takes what the files have now. @returns what the log is to say of it. */
  readonly onChange: (value: T) => string
}

/**
 * Files that have become wrong are reported, and what was read before stays in use.
 * @returns what they have at first. @throws what `read` throws then.
 */
export async function watchFiles<T>(logger: Logger, watched: Watched<T>): Promise<T> {
  const stamp = await stampOf(watched.paths)
  const first = await watched.read()
  void follow(logger, watched, stamp)
  return first
}

async function follow<T>(logger: Logger, { paths, read, onChange }: Watched<T>, first: string) {
  let [taken, last, reported] = [first, first, '']
  for (;;) {
    await delay(LOOK_MS, null, { ref: false })
    const before = last
    last = await stampOf(paths)
    if (last !== before || last === taken) continue
    try {
      const value = await read()
      if ((await stampOf(paths)) !== last) continue
      logger.info({}, onChange(value))
      taken = last
      reported = ''
    } catch (error) {
      // They are tried again: the cause may pass without a change, as a lack of file descriptors does.
      const why = explain(error)
      if (reported !== last + why) logger.error({}, `${why}; what was read before stays in use`)
      reported = last + why
    }
  }
}

/** A text that is another one after each change. A pipe never changes: it can be read only once. */
async function stampOf(paths: readonly string[]): Promise<string> {
  const stamps: string[] = []
  for (const path of paths) {
    const file = await fs.stat(path, { bigint: true }).catch(() => null)
    stamps.push(file?.isFile() ? `${file.ino} ${file.size} ${file.mtimeNs} ${file.ctimeNs}` : '-')
  }
  return stamps.join()
}

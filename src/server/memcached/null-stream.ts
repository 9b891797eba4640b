/** Stands in for a stream that has closed, and discards everything. */
import type { Stream } from '../../io/io.ts'

export function nullStream({ remote }: Stream): Stream {
  const nothing = (): void => {}
  return {
    remote,
    bufferedBytes: 0,
    write: () => true,
    writeAll: () => true,
    tryWrite: (chunks) => chunks.reduce((sum, { length }) => sum + length, 0),
    handle: nothing,
    pause: nothing,
    resume: nothing,
    end: nothing,
    destroy: nothing,
  }
}

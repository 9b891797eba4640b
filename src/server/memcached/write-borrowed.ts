/**
 * Writes replies from memory that their connection does not own.
 *
 * Pinning the arena's segments instead of copying would let a slow reader hold 4 MiB for each value.
 */
import type { Stream } from '../../io/io.ts'
import { isLarge } from '../keystore/item.ts'

/**
 * Writes chunks whose memory may be reused as soon as the call returns: the arena, a pooled buffer
 * or the shared reply buffer. Bytes that cannot be sent at once are copied, so a slow reader holds
 * only what it is charged for, and never sees a later value.
 *
 * A chunk of the size of a large value is not copied, and must never change. Large values do not.
 */
export function writeBorrowed(stream: Stream, chunks: readonly Buffer[]): void {
  let sentBytes = stream.tryWrite?.(chunks) ?? 0
  let unsent: Buffer[] | null = null
  for (const chunk of chunks) {
    if (sentBytes < chunk.length) {
      const rest = chunk.subarray(Math.max(0, sentBytes))
      unsent ??= []
      unsent.push(isLarge(chunk.length) ? rest : Buffer.from(rest))
    }
    sentBytes -= chunk.length
  }
  if (unsent?.length === 1) stream.write(unsent[0] as Buffer)
  else if (unsent) stream.writeAll(unsent)
}

/** Splits a script into lines. */
import split2 from 'split2'
import { asUtf8, EncodingError } from '../../src/options/text-file.ts'
import { IMPORT_LINE_BYTES_MAX } from '../../src/transfer/line-reader.ts'
import { UsageError } from './outcome.ts'

/** A CR at the end of the input so far may still be followed by its LF. */
const ANY_LINE_END = /\r?\n|\r(?!$)/

/**
 * Yields lines as latin1 text, one character for each byte, so that invalid UTF-8 stays detectable.
 * A line over the limit, or invalid UTF-16, is yielded as an error, and ends the script.
 */
export async function* scriptLines(
  input: AsyncIterable<Buffer>,
  bytesMax = IMPORT_LINE_BYTES_MAX,
): AsyncGenerator<string | UsageError> {
  // Fed manually: in a pipeline, its error would discard the complete lines that it buffers.
  const splitter = split2(ANY_LINE_END, { maxLength: bytesMax }).on('error', () => {})
  let pending = ''
  try {
    for await (const chunk of asUtf8(input, 'standard input')) {
      const text = chunk.toString('latin1')
      pending += text
      // split2 rescans an unfinished line at every write, which takes quadratic time for a long one.
      if (!/[\r\n]/.test(text) && pending.length <= bytesMax) continue
      splitter.write(pending)
      pending = ''
      for (let line = splitter.read(); line !== null; line = splitter.read()) yield line
      if (splitter.errored) {
        const advice = 'check that the input is a script with one command per line'
        return yield new UsageError(`the line is longer than ${bytesMax} bytes: ${advice}`)
      }
    }
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error
    return yield new UsageError(error.message)
  }
  for await (const line of splitter.end(pending)) yield line.replace(/\r$/, '')
}

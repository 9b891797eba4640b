/** Turns a file's bytes into text. A file is UTF-8, or UTF-16 with a byte order mark. Pure. */
import { getBOMEncoding, TextDecoder } from '@exodus/bytes/encoding-lite.js'
import { NO_BYTES } from '../protocol/bytes.ts'

/** The length of UTF-8's byte order mark, which is the longest. */
const MARK_BYTES = 3

export class EncodingError extends Error {
  constructor(path: string) {
    super(`${path} is not text in UTF-8: save it in that encoding`)
  }
}

export function isUtf16(start: Buffer): boolean {
  return getBOMEncoding(start)?.startsWith('utf-16') === true
}

/** @returns a function that decodes the file's next bytes, and omits its byte order mark. */
function decoderOf(start: Buffer, path: string, fatal = true) {
  const decoder = new TextDecoder(getBOMEncoding(start) ?? 'utf-8', { fatal })
  return (bytes: Buffer, isLast: boolean): string => {
    try {
      return decoder.decode(bytes, { stream: !isLast })
    } catch {
      throw new EncodingError(path)
    }
  }
}

/**
 * Reads a file of settings or secrets, with any kind of line ending.
 * @param marksInvalid Invalid bytes become U+FFFD, which the caller refuses in the lines that it uses.
 * @throws EncodingError
 */
export function linesOf(bytes: Buffer, path: string, { marksInvalid = false } = {}): string[] {
  const text = decoderOf(bytes, path, !marksInvalid)(bytes, true)
  // UTF-16 without a byte order mark decodes as UTF-8 with zero bytes.
  if (text.includes('\0')) throw new EncodingError(path)
  // Concatenated files may have a byte order mark at the start of any line.
  const lines = text.split(/\r*\n|\r/).map((line) => line.replace(/^\ufeff+/, ''))
  return lines.at(-1) === '' ? lines.slice(0, -1) : lines
}

/**
 * Streams a file as UTF-8 without a byte order mark. UTF-8 passes unchecked, so that the reader can
 * name the line with an invalid byte.
 * @throws EncodingError if the file is invalid UTF-16.
 */
export async function* asUtf8(chunks: AsyncIterable<Buffer>, path: string): AsyncGenerator<Buffer> {
  let start: Buffer = NO_BYTES
  let decode: ReturnType<typeof decoderOf> | undefined
  for await (let chunk of chunks) {
    if (start.length < MARK_BYTES) {
      start = Buffer.concat([start, chunk])
      if (start.length < MARK_BYTES) continue
      chunk = getBOMEncoding(start) === 'utf-8' ? start.subarray(MARK_BYTES) : start
      if (isUtf16(start)) decode = decoderOf(start, path)
    }
    yield decode ? Buffer.from(decode(chunk, false)) : chunk
  }
  if (decode) yield Buffer.from(decode(NO_BYTES, true))
  else if (start.length < MARK_BYTES && !isUtf16(start)) yield start
}

/** Whether a line is blank or a comment. */
export function isBlankOrComment(line: string): boolean {
  return /^\s*(#|$)/.test(line)
}

/**
 * Splits a UTF-8 file into items, holding one in memory at a time. The file has one item per line,
 * multi-line JSON objects, or one array of objects. The chunks of a long item are joined only once,
 * so the time is linear in the file size.
 */
import type { DiskFile } from '../io/io.ts'
import { ITEM_SIZE_BOUNDS } from '../protocol/bounds.ts'

type ReadFile = Pick<DiskFile, 'read'>

const CHUNK_BYTES = 256 * 1024
/** The longest value with every byte escaped as \u0001, plus space for the other fields. */
export const IMPORT_LINE_BYTES_MAX = 6 * ITEM_SIZE_BOUNDS.max + 64 * 1024

const [LF, QUOTE, BACKSLASH, COMMA] = [10, 34, 92, 44]
const [ARRAY, ARRAY_END, OBJECT, OBJECT_END] = [91, 93, 123, 125]
const WHITESPACE: readonly (number | undefined)[] = [32, 9, 13, LF]

export interface FileLine {
  /** The line without its line end, or an object. */
  readonly bytes: Buffer
  /** The number of the line at which it begins. */
  readonly number: number
  /** The offset in the file at which the next one begins. */
  readonly endOffset: number
  /** The number of lines that end before `endOffset`. */
  readonly endLines: number
  /** All bytes from the end of the previous item to `endOffset`. */
  readonly raw: Buffer
}

/** The end of a previously read item, where reading resumes. */
export interface ReadPosition {
  readonly offset: number
  readonly lines: number
}

/** A syntax error at this line of the file. */
export class LineError extends Error {
  readonly number: number

  constructor(number: number, message: string) {
    super(message)
    this.number = number
  }
}

export type JsonLayout = 'lines' | 'objects' | 'array'

/** Detects the layout from the first non-blank line. */
export async function jsonLayoutOf(file: ReadFile): Promise<JsonLayout> {
  const start = await file.read(0, CHUNK_BYTES)
  let at = 0
  while (WHITESPACE.includes(start[at])) at++
  if (start[at] === ARRAY) return 'array'
  const firstLine = start.toString('latin1', at, Math.max(at, start.indexOf(LF, at))).trimEnd()
  return firstLine.startsWith('{') && !firstLine.endsWith('}') ? 'objects' : 'lines'
}

function tooLong(number: number): LineError {
  const why = `it has more than ${IMPORT_LINE_BYTES_MAX} bytes, and no value needs that many`
  return new LineError(
    number,
    `${why}: check that the file was written by raftcached client export`,
  )
}

/** @throws LineError if a line is too long. */
export async function* readLines(file: ReadFile, position: ReadPosition): AsyncGenerator<FileLine> {
  let { offset: at, lines } = position
  /** The chunks of a line whose end has not been read yet. */
  let partial: Buffer[] = []
  let partialBytes = 0
  const end = (last: Buffer, lineEndBytes: number): FileLine => {
    const raw = partial.length === 0 ? last : Buffer.concat([...partial, last])
    partial = []
    partialBytes = 0
    at += raw.length
    lines++
    const bytes = raw.subarray(0, raw.length - lineEndBytes)
    return { bytes, number: lines, endOffset: at, endLines: lines, raw }
  }
  for (let readTo = at; ;) {
    const chunk = await file.read(readTo, CHUNK_BYTES)
    if (chunk.length === 0) break
    readTo += chunk.length
    let start = 0
    for (let lf = chunk.indexOf(LF); lf !== -1; lf = chunk.indexOf(LF, start)) {
      const last = chunk.subarray(start, lf + 1)
      start = lf + 1
      yield end(last, 1)
    }
    if (start === chunk.length) continue
    partial.push(chunk.subarray(start))
    partialBytes += chunk.length - start
    if (partialBytes > IMPORT_LINE_BYTES_MAX) throw tooLong(lines + 1)
  }
  if (partialBytes > 0) yield end(Buffer.alloc(0), 0)
}

/**
 * Reads JSON objects without validating their contents. In an array, each ends with the comma after
 * it, and the last with the file. Otherwise, each ends where the next begins.
 * @throws LineError if anything else is between the objects, or the file is truncated.
 */
export async function* readObjects(
  file: ReadFile,
  position: ReadPosition,
  layout: Exclude<JsonLayout, 'lines'>,
): AsyncGenerator<FileLine> {
  let { offset: at, lines } = position
  let partial: Buffer[] = []
  let partialBytes = 0
  /** The object's range within the bytes since the previous item, and its first line. */
  let [from, to, number] = [0, 0, 0]
  let depth = 0
  let isInString = false
  let isEscaped = false
  let next: 'an array' | 'an object or the end' | 'an object' | 'a comma or the end' | 'nothing' =
    'an array'
  if (layout === 'objects') next = 'an object'
  else if (at > 0) {
    const isLast = (await file.read(at - 1, 1))[0] !== COMMA
    next = isLast ? 'nothing' : 'an object'
  }
  const end = (last: Buffer): FileLine => {
    const raw = Buffer.concat([...partial, last])
    partial = []
    partialBytes = 0
    at += raw.length
    return { bytes: raw.subarray(from, to), number, endOffset: at, endLines: lines, raw }
  }
  for (let readTo = at; ;) {
    const chunk = await file.read(readTo, CHUNK_BYTES)
    if (chunk.length === 0) break
    let start = 0
    for (let k = 0; k < chunk.length; k++) {
      const byte = chunk[k]
      if (byte === LF) lines++
      if (isInString) {
        if (isEscaped) isEscaped = false
        else if (byte === BACKSLASH) isEscaped = true
        else if (byte === QUOTE) isInString = false
      } else if (depth > 0) {
        if (byte === QUOTE) isInString = true
        else if (byte === OBJECT || byte === ARRAY) depth++
        else if ((byte === OBJECT_END || byte === ARRAY_END) && --depth === 0) {
          to = partialBytes + k + 1 - start
          if (layout === 'array') next = 'a comma or the end'
        }
      } else if (WHITESPACE.includes(byte)) {
        // Whitespace between objects is ignored.
      } else if (byte === OBJECT && next.startsWith('an object')) {
        if (layout === 'objects' && to > 0) {
          const last = chunk.subarray(start, k)
          start = k
          yield end(last)
        }
        from = partialBytes + k - start
        number = lines + 1
        depth = 1
      } else if (byte === COMMA && next === 'a comma or the end') {
        const last = chunk.subarray(start, k + 1)
        start = k + 1
        next = 'an object'
        yield end(last)
      } else if (byte === ARRAY && next === 'an array') next = 'an object or the end'
      else if (byte === ARRAY_END && next.endsWith('or the end')) next = 'nothing'
      else
        throw new LineError(
          lines + 1,
          `${layout === 'array' ? 'in the array ' : ''}there should be ${next} here`,
        )
    }
    readTo += chunk.length
    partial.push(chunk.subarray(start))
    partialBytes += chunk.length - start
    if (partialBytes > IMPORT_LINE_BYTES_MAX) throw tooLong(depth > 0 ? number : lines + 1)
  }
  if (layout === 'objects' && depth > 0)
    throw new LineError(number, 'the object that begins here has no end')
  if (layout === 'array' && next !== 'nothing')
    throw new LineError(lines + 1, 'the file ends before its array does')
  if (to > 0 && partialBytes > 0) yield end(Buffer.alloc(0))
}

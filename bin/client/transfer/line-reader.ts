/**
 * Splits a file in UTF-8 into the texts of its items, with no more than one of them in memory at a
 * time. The file has an item a line, or JSON objects of several lines each, or one array of objects.
 *
 * Pieces of a long item are joined only once, so the time grows with the file's length alone.
 */
import type { DiskFile } from '../../../src/io/io.ts'
import { ITEM_SIZE_BOUNDS } from '../../../src/protocol/bounds.ts'

type ReadFile = Pick<DiskFile, 'read'>

const PIECE_BYTES = 256 * 1024
/** The longest value with each of its bytes escaped as \u0001, and room for the other fields. */
export const LINE_BYTES_MAX = 6 * ITEM_SIZE_BOUNDS.max + 64 * 1024
const MARK = Buffer.from('\ufeff')

const [LF, QUOTE, BACKSLASH, COMMA] = [10, 34, 92, 44]
const [ARRAY, ARRAY_END, OBJECT, OBJECT_END] = [91, 93, 123, 125]
const BLANKS: readonly (number | undefined)[] = [32, 9, 13, LF]

export interface FileLine {
  /** The line without its line end, or an object. */
  readonly bytes: Buffer
  /** The number of the line at which it begins. */
  readonly number: number
  /** The offset in the file at which the next one begins. */
  readonly endOffset: number
  /** How many lines end before that. */
  readonly endLines: number
  /** All bytes up to there since the one before. */
  readonly raw: Buffer
}

/** The end of an item that was read before; the file is read from there on. */
export interface Place {
  readonly offset: number
  readonly lines: number
}

/** The file is wrong at this line. */
export class LineError extends Error {
  readonly number: number

  constructor(number: number, message: string) {
    super(message)
    this.number = number
  }
}

export type Layout = 'lines' | 'objects' | 'array'

/** Decides by the first line that is not blank. */
export async function layoutOf(file: ReadFile): Promise<Layout> {
  const start = await file.read(0, PIECE_BYTES)
  let at = markLength(start)
  while (BLANKS.includes(start[at])) at++
  if (start[at] === ARRAY) return 'array'
  const firstLine = start.toString('latin1', at, Math.max(at, start.indexOf(LF, at))).trimEnd()
  return firstLine.startsWith('{') && !firstLine.endsWith('}') ? 'objects' : 'lines'
}

function markLength(start: Buffer): number {
  return start.subarray(0, MARK.length).equals(MARK) ? MARK.length : 0
}

function tooLong(number: number): LineError {
  const why = `it has more than ${LINE_BYTES_MAX} bytes, and no value needs that many`
  return new LineError(number, `${why}: check that the file was written by client export`)
}

/** @throws LineError if a line is too long. */
export async function* readLines(file: ReadFile, place: Place): AsyncGenerator<FileLine> {
  let { offset: at, lines } = place
  /** The beginning of a line, whose end was not read yet. */
  let begun: Buffer[] = []
  let begunBytes = 0
  const end = (last: Buffer, lineEndBytes: number): FileLine => {
    const raw = begun.length === 0 ? last : Buffer.concat([...begun, last])
    begun = []
    begunBytes = 0
    at += raw.length
    lines++
    const bytes = raw.subarray(0, raw.length - lineEndBytes)
    return { bytes, number: lines, endOffset: at, endLines: lines, raw }
  }
  for (let readTo = at; ; ) {
    const piece = await file.read(readTo, PIECE_BYTES)
    if (piece.length === 0) break
    readTo += piece.length
    let start = 0
    for (let lf = piece.indexOf(LF); lf !== -1; lf = piece.indexOf(LF, start)) {
      const last = piece.subarray(start, lf + 1)
      start = lf + 1
      yield end(last, 1)
    }
    if (start === piece.length) continue
    begun.push(piece.subarray(start))
    begunBytes += piece.length - start
    if (begunBytes > LINE_BYTES_MAX) throw tooLong(lines + 1)
  }
  if (begunBytes > 0) yield end(Buffer.alloc(0), 0)
}

/**
 * Reads the objects of an array. Each ends with the comma after it, and the last one with the file.
 * Without an array, each ends where the next begins. What is in them is not checked here.
 * @throws LineError if something else is between them, or the end is missing.
 */
export async function* readObjects(
  file: ReadFile,
  place: Place,
  layout: Exclude<Layout, 'lines'>,
): AsyncGenerator<FileLine> {
  let { offset: at, lines } = place
  let begun: Buffer[] = []
  let begunBytes = 0
  /** Where the object is in the bytes since the one before, and the line at which it begins. */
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
    const raw = Buffer.concat([...begun, last])
    begun = []
    begunBytes = 0
    at += raw.length
    return { bytes: raw.subarray(from, to), number, endOffset: at, endLines: lines, raw }
  }
  for (let readTo = at; ; ) {
    const piece = await file.read(readTo, PIECE_BYTES)
    if (piece.length === 0) break
    let start = 0
    for (let k = readTo === 0 ? markLength(piece) : 0; k < piece.length; k++) {
      const byte = piece[k]
      if (byte === LF) lines++
      if (isInString) {
        if (isEscaped) isEscaped = false
        else if (byte === BACKSLASH) isEscaped = true
        else if (byte === QUOTE) isInString = false
      } else if (depth > 0) {
        if (byte === QUOTE) isInString = true
        else if (byte === OBJECT || byte === ARRAY) depth++
        else if ((byte === OBJECT_END || byte === ARRAY_END) && --depth === 0) {
          to = begunBytes + k + 1 - start
          if (layout === 'array') next = 'a comma or the end'
        }
      } else if (BLANKS.includes(byte)) {
        // Between objects blanks and line ends mean nothing.
      } else if (byte === OBJECT && next.startsWith('an object')) {
        if (layout === 'objects' && to > 0) {
          const last = piece.subarray(start, k)
          start = k
          yield end(last)
        }
        from = begunBytes + k - start
        number = lines + 1
        depth = 1
      } else if (byte === COMMA && next === 'a comma or the end') {
        const last = piece.subarray(start, k + 1)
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
    readTo += piece.length
    begun.push(piece.subarray(start))
    begunBytes += piece.length - start
    if (begunBytes > LINE_BYTES_MAX) throw tooLong(depth > 0 ? number : lines + 1)
  }
  if (layout === 'objects' && depth > 0)
    throw new LineError(number, 'the object that begins here has no end')
  if (layout === 'array' && next !== 'nothing')
    throw new LineError(lines + 1, 'the file ends before its array does')
  if (to > 0 && begunBytes > 0) yield end(Buffer.alloc(0))
}

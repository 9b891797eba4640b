/**
 * A text protocol request as latin1, with placeholders that `render` fills in. A request has the
 * same length for every server, because CAS uniques are padded to twenty digits.
 */

/** The newest cas unique this client has seen, and the one before it. */
export const NEWEST_UNIQUE = '\u0100'
export const EARLIER_UNIQUE = '\u0101'
/** The key prefix. It has six bytes, so that its base64 is independent of the rest of the key. */
export const PREFIX = '\u0102'
export const PREFIX_BASE64 = '\u0103'
export const PREFIX_BYTES = 6

export const KEY_BYTES_MAX = 250
export const VALUE_BYTES_MAX = 1024 * 1024
/** An unterminated line longer than this closes the connection. */
export const LINE_BYTES_MAX = 2_048

/** The most bytes that a loose request may be missing. */
export const MISSING_BYTES_MAX = 100

export interface Request {
  /** Without the line terminator. */
  readonly line: string
  readonly lineEnd: string
  /** A data block, which may be incomplete or empty. */
  readonly block: string
  /**
   * - `closes`: later requests get no reply.
   * - `loose`: it may take up to `MISSING_BYTES_MAX` later bytes, or leave part of its block.
   */
  readonly framing: 'tight' | 'loose' | 'closes'
}

export interface Values {
  readonly prefix: string
  readonly newestUnique: bigint
  readonly earlierUnique: bigint
}

/** Placeholder values for when the real ones do not matter. */
export const SAMPLE: Values = { prefix: '000000', newestUnique: 7n, earlierUnique: 7n }

/** The bytes of a request, as latin1. */
export function render(text: string, values: Values): string {
  return text.replace(/[\u0100-\u0103]/g, (mark) => {
    if (mark === PREFIX) return values.prefix
    if (mark === PREFIX_BASE64) return Buffer.from(values.prefix, 'latin1').toString('base64')
    const unique = mark === NEWEST_UNIQUE ? values.newestUnique : values.earlierUnique
    return unique.toString().padStart(20, '0')
  })
}

export function textOf({ line, lineEnd, block }: Request): string {
  return line + lineEnd + block
}

/** The words of the request line, starting with the command. */
export function wordsOf({ line }: Request): string[] {
  return line.split(' ').filter((word) => word !== '')
}

/** Whether a word is the base64 of a key. */
export function isBase64Key(word: string): boolean {
  return word.startsWith(PREFIX_BASE64)
}

/** Whether any word is too long for a key. */
export function hasLongWord(request: Request): boolean {
  const bytesMax = request.lineEnd === '\r\r\n' ? KEY_BYTES_MAX - 1 : KEY_BYTES_MAX
  return wordsOf(request).some((word) => render(word, SAMPLE).length > bytesMax)
}

/** The number of requests: an oversized block is followed by a cleanup request. */
export function countOf({ block }: Request): number {
  return block.length > VALUE_BYTES_MAX ? 2 : 1
}

export function isLong({ line, block }: Request): boolean {
  return line.length + block.length > LINE_BYTES_MAX / 2
}

export function hasUnique({ line }: Request): boolean {
  return line.includes(NEWEST_UNIQUE) || line.includes(EARLIER_UNIQUE)
}

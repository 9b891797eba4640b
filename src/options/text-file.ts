/** Reads the lines of a file of settings or secrets, however an editor has saved it. Pure. */

/** Decodes UTF-8, or UTF-16 that begins with a byte order mark. Accepts any kind of line ending. */
export function linesOf(bytes: Buffer, path: string): string[] {
  const mark = bytes.toString('hex', 0, 2)
  const encoding = mark === 'fffe' ? 'utf-16le' : mark === 'feff' ? 'utf-16be' : 'utf-8'
  let text: string | null = null
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    // reported below
  }
  // UTF-16 without a byte order mark decodes as UTF-8 with zero bytes.
  if (text === null || text.includes('\0')) {
    throw new Error(`${path} is not text in UTF-8: save it in that encoding`)
  }
  // Concatenated files may have a byte order mark at the start of any line.
  const lines = text.split(/\r*\n|\r/).map((line) => line.replace(/^\ufeff+/, ''))
  return lines.at(-1) === '' ? lines.slice(0, -1) : lines
}

/** Whether a line is blank or a comment. */
export function isBlankOrComment(line: string): boolean {
  return /^\s*(#|$)/.test(line)
}

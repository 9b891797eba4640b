/**
 * Splits a typed line into words, by the rules of redis-cli.
 *
 * Words are separated by spaces or tabs. A word that begins with a quote ends at the matching
 * quote, which must be followed by a space or the end of the line. There are two kinds of quotes:
 *
 * - 'verbatim': no escapes, so it cannot contain a '.
 * - "with escapes": \" \\ \n \r \t and \xHH, which is a byte. The client's output uses this form.
 *
 * Elsewhere, quotes and backslashes are ordinary characters, so {"a":1} is one word. Words are
 * bytes: UTF-8, except for what \xHH adds.
 */
import { UsageError } from './outcome.ts'

export interface Word {
  readonly bytes: Buffer
  readonly isQuoted: boolean
  /** The offset in the line at which the word ends. */
  readonly end: number
}

const ESCAPES: Readonly<Record<string, string>> = {
  '\\': '\\',
  '"': '"',
  n: '\n',
  r: '\r',
  t: '\t',
}

/** @throws UsageError that says what is wrong with which word. */
export function splitWords(line: string): Word[] {
  const words: Word[] = []
  for (let at = 0; ;) {
    while (isBlank(line[at])) at++
    if (at >= line.length) return words
    const word = readWord(line, at)
    words.push(word)
    at = word.end
    if (at < line.length && !isBlank(line[at])) {
      throw new UsageError(`a space must follow the quote that ends ${line.slice(0, at)}`)
    }
  }
}

function isBlank(character: string | undefined): boolean {
  return character === ' ' || character === '\t'
}

function readWord(line: string, start: number): Word {
  const quote = line[start]
  if (quote === '"') return readEscaped(line, start)
  if (quote === "'") {
    const end = line.indexOf("'", start + 1)
    if (end === -1) throw unterminated(line, start)
    return { bytes: Buffer.from(line.slice(start + 1, end)), isQuoted: true, end: end + 1 }
  }
  let end = start
  while (end < line.length && !isBlank(line[end])) end++
  return { bytes: Buffer.from(line.slice(start, end)), isQuoted: false, end }
}

function readEscaped(line: string, start: number): Word {
  const parts: Buffer[] = []
  let at = start + 1
  for (;;) {
    // Convert each unescaped run whole, because a character may span two UTF-16 code units.
    const next = line.slice(at).search(/["\\]/)
    if (next === -1) throw unterminated(line, start)
    parts.push(Buffer.from(line.slice(at, at + next)))
    at += next
    if (line[at] === '"') return { bytes: Buffer.concat(parts), isQuoted: true, end: at + 1 }
    const hex = /^\\x([0-9a-f]{2})/i.exec(line.slice(at, at + 4))?.[1]
    const plain = ESCAPES[line[at + 1] ?? '']
    if (hex !== undefined) parts.push(Buffer.from(hex, 'hex'))
    else if (plain !== undefined) parts.push(Buffer.from(plain))
    else if (at + 1 >= line.length) throw unterminated(line, start)
    else {
      const what = line.slice(at, at + 2)
      throw new UsageError(`no such escape: ${what}; there are \\\\ \\" \\n \\r \\t \\xHH`)
    }
    at += hex === undefined ? 2 : 4
  }
}

function unterminated(line: string, start: number): UsageError {
  return new UsageError(`the quote that begins ${line.slice(start)} has no end`)
}

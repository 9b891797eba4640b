/** Styles and line wrapping for the screens of `raftcached status`. Pure. */

import { printable } from '../protocol/printable.ts'

export type Style = 'bold' | 'dim' | 'red' | 'green' | 'yellow'

export interface ScreenOptions {
  readonly columns: number
  /** Applies a style; returns the text unchanged if there are no colours. */
  readonly paint: (style: Style, text: string) => string
  /** The flags with which a recommended command reaches this cluster. */
  readonly clusterFlags?: string | undefined
  readonly isVerbose?: boolean | undefined
}

export const PLAIN: ScreenOptions = { columns: 80, paint: (_, text) => text }

/**
 * Wraps text between words, and inside a word longer than a line. Continuation lines are indented.
 * @param columns The width; it must exceed both the indent and the mark.
 * @param mark The prefix of the first line.
 */
export function wrapped(given: string, columns: number, mark = ''): string[] {
  const text = printable(Buffer.from(given))
  const lines: string[] = []
  let line = mark
  let isBegun = false
  const room = () => columns - line.length - (isBegun ? 1 : 0)
  for (const word of text.split(' ')) {
    let rest = word
    if (isBegun && rest.length > room()) {
      lines.push(line)
      line = '  '
      isBegun = false
    }
    while (rest.length > room()) {
      const part = rest.slice(0, room())
      rest = rest.slice(part.length)
      lines.push(line + part)
      line = '  '
    }
    line += isBegun ? ` ${rest}` : rest
    isBegun = true
  }
  return [...lines, line]
}

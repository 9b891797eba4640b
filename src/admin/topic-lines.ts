/** Lays out a topic for `status`. Pure. */

import { printableMessage } from '../protocol/printable.ts'
import type { ScreenOptions } from './screen-text.ts'
import type { Phrase, ViewTopic } from './store-view.ts'

export const TITLE_COLUMNS = 13

export function topicLines(
  { title, value, notes, command, isAlarming }: ViewTopic,
  look: ScreenOptions,
): string[] {
  const columns = look.columns - TITLE_COLUMNS
  const lines = [
    ...filled([value], columns).map((line) => look.paint(isAlarming ? 'yellow' : 'bold', line)),
    ...notes.flatMap((note) => filled(note, columns)),
    ...(command ? [`  ${printableMessage(command)}`] : []),
  ]
  return lines.map((line, at) => (at === 0 ? title.toLowerCase() : '').padEnd(TITLE_COLUMNS) + line)
}

/** Wraps between words. A literal is quoted, since a prefix may look like a word, and stays whole. */
function filled(phrase: Phrase, columns: number): string[] {
  const words = phrase.flatMap((part) =>
    typeof part === 'string' ? part.split(' ') : `"${part.literal.replaceAll('"', '\\"')}"`,
  )
  const lines: string[] = []
  for (const word of words.map(printableMessage)) {
    const last = lines.at(-1)
    const fits = last !== undefined && last.length + 1 + word.length <= columns
    lines.push(fits ? `${lines.pop()} ${word}` : word)
  }
  return lines
}

/** Makes lines of a log readable for people: one line each, whatever texts are in them. */
import { type PrettyOptions, prettyFactory } from 'pino-pretty'
import { printableMessage } from '../../src/protocol/printable.ts'

/** @returns a function that takes lines of pino, and others too, with their line ends or without. */
export function createReadable(options: PrettyOptions): (line: string) => string {
  const pretty = prettyFactory(options)
  return (line) => {
    const entry = parse(line)
    return (entry && pretty(entry)) || `${printableMessage(line.trimEnd())}\n`
  }
}

function parse(line: string): object | null {
  try {
    const entry: unknown = JSON.parse(line, (_, value) =>
      typeof value === 'string' ? printableMessage(value) : value,
    )
    return typeof entry === 'object' ? entry : null
  } catch {
    return null
  }
}

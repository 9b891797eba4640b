/** Formats log entries for reading: one line each, whatever text they contain. */
import { createRequire } from 'node:module'
import type * as Pretty from 'pino-pretty'
import { printableMessage } from '../../src/protocol/printable.ts'

/** @returns a formatter for pino lines and plain text, with or without a line ending. */
export function createReadable(options: Pretty.PrettyOptions): (line: string) => string {
  // Loaded on demand: it slows the start of a server whose output is not a terminal.
  const { prettyFactory } = createRequire(import.meta.url)('pino-pretty') as typeof Pretty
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

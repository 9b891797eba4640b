/** Turns the outcome of a write into the line that the client gets. */
import type { WriteOutcome } from '../peers/peer-messages.ts'

export function replyLine(outcome: WriteOutcome): string {
  switch (outcome.kind) {
    case 'applied':
      return outcome.reply
    case 'unknown':
      return `SERVER_ERROR outcome unknown: ${outcome.why}`
    case 'notStored':
      if (outcome.lacks) return `SERVER_ERROR ${outcome.why}`
  }
  return `SERVER_ERROR not stored: ${outcome.why}`
}

/** The error line for a request that made several writes; null if all were applied. */
export function failureOf(outcomes: readonly WriteOutcome[]): string | null {
  const failures = outcomes.filter((outcome) => outcome.kind !== 'applied')
  const unknown = failures.find(({ kind }) => kind === 'unknown')
  const first = unknown ?? failures[0]
  if (!first) return null
  // A request that was applied in part must not be reported as not stored.
  if (first === unknown || failures.length === outcomes.length) return replyLine(first)
  return `SERVER_ERROR outcome unknown: not all keys were touched: ${first.why}`
}

export const STORED_REPLY = 'STORED\r\n'
/** The replies to 1, 2, 3... sets, each made when it is first needed. */
const storedTexts: string[] = []

export function storedReplies(count: number): string {
  storedTexts[count] ??= STORED_REPLY.repeat(count)
  return storedTexts[count]
}

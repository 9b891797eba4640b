/** Turns the outcome of a write into the error or the line that the client gets. */
import { errorIn, errorLine, type ReplyError, TOO_LARGE } from '../../protocol/memcached/replies.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'

/** @returns null if the command was applied and has one of its usual replies. */
export function errorOf(outcome: WriteOutcome): ReplyError | null {
  if (outcome.kind === 'applied') return errorIn(outcome.reply)
  const { kind, why } = outcome
  if (kind === 'unknown') return { code: 'unknown', message: `outcome unknown: ${why}` }
  if (kind === 'notStored' && outcome.lacks) return { code: 'noRoom', message: why }
  return { code: 'notStored', message: `not stored: ${why}` }
}

export function replyLine(outcome: WriteOutcome): string {
  return outcome.kind === 'applied' ? outcome.reply : errorLine(errorOf(outcome) as ReplyError)
}

/**
 * The outcome of a refused `set`, given that of the command in its place. The `set` has failed
 * either way, so only the replies about its sequence number are passed on.
 */
export function outcomeOfRefused(outcome: WriteOutcome, refusal: ReplyError): WriteOutcome {
  const error = outcome.kind === 'applied' ? errorIn(outcome.reply) : null
  if (error !== null && error !== TOO_LARGE) return outcome
  return { kind: 'applied', reply: errorLine(refusal), index: 0 }
}

/** The error of a request that made several writes; null if all were applied. */
export function errorOfAll(outcomes: readonly WriteOutcome[]): ReplyError | null {
  const failures = outcomes.filter((outcome) => outcome.kind !== 'applied')
  const unknown = failures.find(({ kind }) => kind === 'unknown')
  const first = unknown ?? failures[0]
  if (!first) return null
  // A request that was applied in part must not be reported as not stored.
  if (first === unknown || failures.length === outcomes.length) return errorOf(first)
  return errorOf({ kind: 'unknown', why: `not all keys were touched: ${first.why}` })
}

export const STORED_REPLY = 'STORED\r\n'
/** Lazily built replies to batches of sets, indexed by count. */
const storedTexts: string[] = []

export function storedReplies(count: number): string {
  storedTexts[count] ??= STORED_REPLY.repeat(count)
  return storedTexts[count]
}

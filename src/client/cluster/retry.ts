/**
 * Decides whether a request is retried, fails, or has an unknown outcome. Pure.
 *
 * - A read is retried after any failure of a server.
 * - A write is retried if it certainly had no effect: it was never written to a connection, or the
 *   server replied `not stored`.
 * - After a lost connection or `outcome unknown`, a write is retried only if it has a sequence
 *   number (sequencer.ts), which makes it idempotent. It keeps that number while it is in doubt.
 * - A write that fails while it is in doubt has an unknown outcome. Any other failure is definite.
 */
import {
  type ErrorKind,
  type ErrorReply,
  OUTCOME_UNKNOWN,
} from '../../protocol/memcached/error-replies.ts'
import { PROVISIONAL } from '../../protocol/memcached/provisional.ts'
import type { WriteNumber } from './sequencer.ts'

/** What is known about the attempts of one request. */
export interface Retryable {
  readonly isWrite: boolean
  readonly number: WriteNumber | null
  /** Attempts of a write that may have been applied, or may still be. */
  inDoubtCount: number
  /** Attempts that may still get a reply, because their connections are open. */
  outstandingCount: number
  /** When the last attempt was written, and how long a server last took to refuse the write. */
  sentMs: number
  refusalMs: number
}

export type RetryDecision =
  /** Send it again after a delay. */
  | 'backOff'
  /** Send it to the key's new shard, with a new number. */
  | 'redirect'
  /** Its session has ended: send it again with a new number. */
  | 'renumber'
  | 'fail'

/** The failures of a read that another attempt would get too. */
const FINAL_FOR_READS: readonly ErrorKind[] = ['replyTooLarge', 'unknownCommand']
/** The refusals of a write that show nothing about its other attempts, and never will. */
const FINAL_IN_DOUBT: readonly ErrorKind[] = ['tooLarge', 'invalid', 'denied']

export function isInDoubt(request: Retryable): boolean {
  return request.inDoubtCount > 0
}

export function noteSent(request: Retryable, nowMs: number): void {
  request.sentMs = nowMs
  request.outstandingCount++
  if (request.isWrite) request.inDoubtCount++
}

/**
 * The reply without the mark of a provisional one. Such a reply counts only if no other attempt may
 * be applied: its number is not recorded, so that attempt could replace a newer value.
 * @param hasPredecessor Whether an earlier write of its key may still be sent again, to the same effect.
 */
export function acceptedReply(request: Retryable, line: string, hasPredecessor = false): string {
  if (!line.startsWith(PROVISIONAL)) return line
  if (request.inDoubtCount === 1 && !hasPredecessor) return line.slice(PROVISIONAL.length)
  return `${OUTCOME_UNKNOWN}: it was sent twice, and is not durable yet`
}

/** Records what a refusal proves, even if a later attempt has begun. */
export function noteRefusal(request: Retryable, { kind }: ErrorReply): void {
  if (!request.isWrite || kind === 'unknown') return
  // These two outcomes are recorded under the write's number, so they hold for all attempts.
  const isFinal = kind === 'notNumber' || kind === 'moved'
  request.inDoubtCount = isFinal ? 0 : Math.max(0, request.inDoubtCount - 1)
}

/** Records the refusal of the latest attempt, and decides what follows. */
export function afterRefusal(request: Retryable, reply: ErrorReply, nowMs: number): RetryDecision {
  const { kind } = reply
  if (!request.isWrite) {
    return reply.isClientError || FINAL_FOR_READS.includes(kind) ? 'fail' : 'backOff'
  }
  noteRefusal(request, reply)
  if (kind === 'moved') return 'redirect'
  if (kind === 'sessionOver' && request.number) {
    if (!isInDoubt(request)) return 'renumber'
    // A slow server may still report an earlier attempt's outcome, e.g. if its shard was removed.
    return request.inDoubtCount > request.outstandingCount ? 'fail' : 'backOff'
  }
  request.refusalMs = nowMs - request.sentMs
  if (reply.isNotStored) return 'backOff'
  const mayLearnOutcome = request.number !== null && !FINAL_IN_DOUBT.includes(kind)
  return mayLearnOutcome && isInDoubt(request) ? 'backOff' : 'fail'
}

/** Whether a request may be sent again although an attempt got no reply. */
export function mayRepeat(request: Retryable): boolean {
  return request.number !== null || !isInDoubt(request)
}

/**
 * Whether another attempt would time out before it is refused again, which would turn a definite
 * failure into an unknown outcome. A write in doubt has nothing to lose.
 */
export function isTooLate(request: Retryable, leftMs: number): boolean {
  return !isInDoubt(request) && leftMs < request.refusalMs
}

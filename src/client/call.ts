/** The state of one API call until it settles. A call may be sent several times. */
import type { StoreError } from './errors.ts'
import type { Failure } from './failures.ts'
import type { CallNumber } from './numbers.ts'
import type { Request } from './requests.ts'

export class Call {
  readonly request: Request
  readonly timeoutMs: number
  readonly deadlineMs: number
  readonly bytes: number
  readonly resolve: (result: unknown) => void
  readonly reject: (error: StoreError) => void
  signal: AbortSignal | undefined = undefined
  /** Removes the listener from `signal`. */
  forgetSignal: (() => void) | null = null
  /**
   * The connection that holds the call; null while it waits for a server, and once it has settled.
   */
  session: { readonly server: string; leave(call: Call): void } | null = null
  /** The call's position in that connection's write order; -1 if not yet written. */
  seq = -1
  /** The sequence number that makes a write idempotent across attempts; null if it has none. */
  number: CallNumber | null = null
  /** Whether the call has settled. */
  isSettled = false
  /** Attempts of a write whose outcome is unknown: they may have been applied, or may still be. */
  inDoubtCount = 0
  /** Attempts that may still get a reply because their connections are open. */
  outstandingCount = 0
  /** When the call was last written to a connection, and how long the server took to reject it. */
  writtenMs = 0
  refusalMs = 0
  /** The number of transient failures, and the last one. */
  failureCount = 0
  lastFailure: Failure | null = null
  /** When to retry after a failure. */
  dueMs = 0

  constructor(
    request: Request,
    timeoutMs: number,
    nowMs: number,
    resolve: (result: unknown) => void,
    reject: (error: StoreError) => void,
  ) {
    this.request = request
    this.timeoutMs = timeoutMs
    this.deadlineMs = nowMs + timeoutMs
    this.bytes = request.text.length + (request.body?.length ?? 0)
    this.resolve = resolve
    this.reject = reject
  }

  /** Whether it is a write that may have taken effect, or still may. */
  get mayHaveHappened(): boolean {
    return this.inDoubtCount > 0
  }

  get isWritten(): boolean {
    return this.seq >= 0
  }
}

/** One call that a program made, until it has its result; it may be sent several times. */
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
  /** By which the program may end it. */
  signal: AbortSignal | undefined = undefined
  /** Removes the listener on the program's AbortSignal. */
  forgetSignal: (() => void) | null = null
  /**
   * The connection that it was given to; null while it waits for a server, and when it has ended.
   */
  session: { readonly server: string; leave(call: Call): void } | null = null
  /**
   * Its position in the order in which that session wrote its calls; -1 if it is not written yet.
   */
  seq = -1
  /** The number under which a write is sent, each time; null if it has none. */
  number: CallNumber | null = null
  /** Whether it has its result. */
  isOver = false
  /** How many attempts of a write may have been made, or still be made, for all that is known. */
  openCount = 0
  /** How many attempts may still be answered, as their connections are open. */
  owedCount = 0
  /** When it was last written to a connection, and how long after that the server refused it. */
  writtenMs = 0
  refusalMs = 0
  /** How often it failed for a reason that may pass, and the last of these failures. */
  failureCount = 0
  lastFailure: Failure | null = null
  /** After a failure it is sent again at this time. */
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
    return this.openCount > 0
  }

  /** Whether it is written to the connection that it was given to. */
  get isWritten(): boolean {
    return this.seq >= 0
  }
}

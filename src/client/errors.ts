/**
 * The errors with which calls fail. docs/ERRORS.md has the same codes, with what to do about each.
 */

/** All error codes; the value says whether the call certainly had no effect. */
export const ERROR_CODES = {
  /** The call itself was wrong: its key, value, number or an option. */
  invalid: true,
  /** The value is longer than the cluster allows. */
  tooLarge: true,
  /** `incr` or `decr` was called for a value that is not a number. */
  notNumber: true,
  /** The cluster has no memory or disk space left for the value. */
  noRoom: true,
  /** The write was not made, and never will be. */
  notStored: true,
  /** The read got no result. */
  notRead: true,
  /** No server could be reached, so that nothing was sent. */
  unreachable: true,
  /** A server refused this client's login, or requires one. */
  login: true,
  /** This client's user has no right to the call, or to its key. */
  denied: true,
  /** Other clients changed the item during each attempt of `update`. */
  conflict: true,
  /** The client was closed before the call. */
  closed: true,
  /** Too many calls of this client are waiting already. */
  busy: true,
  /** The write was sent, and it is not known whether it was made or still will be. */
  unknown: false,
  /** No answer came in time; `definite` is true if nothing was sent. */
  timeout: false,
  /** The call's AbortSignal ended it; `definite` is true if nothing was sent. */
  aborted: false,
  /** The server's answer is none that a server of this version gives. */
  protocol: false,
} as const

export type ErrorCode = keyof typeof ERROR_CODES

/** The error with which every call of a client fails. */
export class StoreError extends Error {
  /** Why the call failed. */
  readonly code: ErrorCode
  /** Whether the call certainly had no effect, and never will have one. */
  readonly definite: boolean

  constructor(code: ErrorCode, message: string, definite: boolean = ERROR_CODES[code]) {
    super(message)
    this.name = 'StoreError'
    this.code = code
    this.definite = definite
  }
}

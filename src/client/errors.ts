/** The errors of the client library. docs/reference/library.md#errors says what to do about each code. */

import { forLibrary } from '../io/connection-advice.ts'

/** All error codes; the value says whether the call certainly had no effect. */
export const ERROR_CODES = {
  /** The key, value, number or an option is invalid. */
  invalid: true,
  /** The value is longer than the cluster allows. */
  tooLarge: true,
  /** `incr` or `decr` was called for a value that is not a number. */
  notNumber: true,
  /** A value that was read through `json()` is not JSON. */
  notJson: true,
  /** The cluster has no memory or disk space left for the value. */
  noRoom: true,
  /** The write was not applied, and never will be. */
  notStored: true,
  /** The read got no result. */
  notRead: true,
  /** No server could be reached, so nothing was sent. */
  unreachable: true,
  /** A server refused this client's login, or requires one. */
  login: true,
  /** The user lacks permission for the call or its key. */
  denied: true,
  /** Other clients changed the item during each attempt of `update`, or held a lock too long. */
  conflict: true,
  /** The reason of a lock's `signal`: the lock was released or lost. */
  lockLost: true,
  /** The client was closed before the call. */
  closed: true,
  /** This client has too many pending calls. */
  busy: true,
  /** The write was sent, and it is unknown whether it was or will be applied. */
  unknown: false,
  /** No reply arrived in time; `definite` is true if nothing was sent. */
  timeout: false,
  /** The call was aborted by its AbortSignal; `definite` is true if nothing was sent. */
  aborted: false,
  /** The server's reply is not valid in this version of the protocol. */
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
    super(forLibrary(message))
    this.name = 'StoreError'
    this.code = code
    this.definite = definite
  }
}

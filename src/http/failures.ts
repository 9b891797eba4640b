/** Stable error codes and their HTTP statuses; see docs/reference/library.md#errors for shared codes. */

export const FAILURES = {
  invalid: 400,
  login: 401,
  forbidden: 403,
  denied: 403,
  notFound: 404,
  method: 405,
  slow: 408,
  notNumber: 409,
  condition: 412,
  tooLarge: 413,
  host: 421,
  longHead: 431,
  transferCoding: 501,
  busy: 503,
  noRoom: 503,
  notStored: 503,
  notRead: 503,
  unknown: 504,
} as const

export type HttpFailure = keyof typeof FAILURES

export function statusOf(failure: HttpFailure): number {
  return FAILURES[failure]
}

/** Words the library's errors. Pure. */
import { ADVICE } from '../io/connection-advice.ts'
import type { ErrorKind, ErrorReply } from '../protocol/memcached/error-replies.ts'
import { type ErrorCode, StoreError } from './errors.ts'
import { type LibraryRequest, shownKey } from './requests.ts'

/** Why an attempt failed. It becomes a StoreError only if the call is not retried. */
export interface Failure {
  readonly code: ErrorCode
  /** The reason, worded to follow the name of the call and its key. */
  readonly why: string
}

type Meaning = readonly [code: ErrorCode, advice: string]

const NOT_STORED: Meaning = ['notStored', 'try again later']
const NOT_READ: Meaning = ['notRead', 'try again later']
const UNKNOWN: Meaning = ['unknown', 'read the key before you repeat it']
const INVALID: Meaning = ['invalid', 'change the call']

const MEANINGS: Partial<Record<ErrorKind, Meaning>> = {
  sessionOver: UNKNOWN,
  unknown: UNKNOWN,
  noMemory: ['noRoom', 'delete items, or raise the memory limit of the servers'],
  noDisk: ['noRoom', 'free disk space on the servers'],
  tooLarge: ['tooLarge', 'store less, or raise the limit: raftcached config item-size'],
  replyTooLarge: ['tooLarge', 'ask for fewer keys at once'],
  notNumber: ['notNumber', 'store a decimal number below 2^64 first'],
  unauthenticated: ['login', ADVICE.addLogin.command],
  denied: ['denied', 'log in as another user, or give this user the permission on the servers'],
}

function meaningOf(reply: ErrorReply, { isRead }: LibraryRequest): Meaning | undefined {
  if (reply.isNotStored) return NOT_STORED
  const isTransient = isRead && (reply.kind === 'unavailable' || reply.kind === 'exhausted')
  return (
    MEANINGS[reply.kind] ?? (reply.isClientError ? INVALID : isTransient ? NOT_READ : undefined)
  )
}

export function failureOf(reply: ErrorReply, request: LibraryRequest, server: string): Failure {
  const meaning = meaningOf(reply, request)
  if (!meaning) return mismatchOf(reply.line, server)
  const [code, advice] = meaning
  return { code, why: `${reply.message}, says server ${server}: ${advice}` }
}

/** @param line A line that is not one of the expected replies to the request. */
export function mismatchOf(line: string, server: string): Failure {
  const shown = JSON.stringify(line.slice(0, 100))
  const why = `server ${server} answered ${shown}: check that it runs a compatible version`
  return { code: 'protocol', why }
}

/** @param definite Overrides what the code implies. Reads are always definite. */
export function storeErrorOf(
  request: LibraryRequest,
  { code, why }: Failure,
  definite?: boolean,
): StoreError {
  const what = request.key === '' ? request.verb : `${request.verb} ${shownKey(request.key)}`
  return new StoreError(code, `${what}: ${why}`, request.isRead ? true : definite)
}

/** Maps a server's error line (docs/reference/protocol.md) to an error code and a retry decision. Pure. */
import { DENIED } from '../protocol/memcached/replies.ts'
import { type ErrorCode, StoreError } from './errors.ts'
import { type Request, shownKey } from './requests.ts'

/** Why an attempt failed. It becomes a StoreError only if the call is not retried. */
export interface Failure {
  readonly code: ErrorCode
  /** The reason, worded to follow the name of the call and its key. */
  readonly why: string
}

export interface Refusal extends Failure {
  /** Whether the request certainly had no effect, and may succeed if retried. */
  readonly isTransient: boolean
}

/** Per reply prefix: the error code, whether a retry may succeed, and advice for the user. */
const MEANINGS: readonly (readonly [
  start: string,
  code: ErrorCode,
  isTransient: boolean,
  advice: string,
])[] = [
  ['SERVER_ERROR not stored', 'notStored', true, 'try again later'],
  ['SERVER_ERROR session over', 'unknown', false, 'read the key before you repeat it'],
  ['SERVER_ERROR outcome unknown', 'unknown', false, 'read the key before you repeat it'],
  [
    'SERVER_ERROR out of memory storing object',
    'noRoom',
    false,
    'delete items, or raise --memory-limit on the leader (see store status)',
  ],
  ['SERVER_ERROR out of disk space', 'noRoom', false, 'free disk space on the servers'],
  [
    'SERVER_ERROR object too large',
    'tooLarge',
    false,
    'store less, or raise the limit: store config item-size',
  ],
  ['SERVER_ERROR out of memory writing', 'tooLarge', false, 'ask for fewer keys at once'],
  [
    'CLIENT_ERROR cannot increment or decrement',
    'notNumber',
    false,
    'store a decimal number below 2^64 first',
  ],
  ['CLIENT_ERROR unauthenticated', 'login', false, 'give a login'],
  [DENIED, 'denied', false, 'log in as another user, or change --auth-file of the servers'],
  ['CLIENT_ERROR', 'invalid', false, 'change the call'],
]

/** @param line A line that is not one of the expected replies to the request. */
export function refusalOf(line: string, request: Request, server: string): Refusal {
  const meaning = MEANINGS.find(([start]) => line.startsWith(start))
  const what = line.replace(/^(SERVER|CLIENT)_ERROR /, '')
  if (meaning) {
    const [, code, isTransient, advice] = meaning
    return { code, isTransient, why: `${what}, says server ${server}: ${advice}` }
  }
  // A failed read has no effect, so it can always be retried.
  if (request.isRead && line.startsWith('SERVER_ERROR ')) {
    const why = `${what}, says server ${server}: try again later`
    return { code: 'notRead', isTransient: true, why }
  }
  const shown = JSON.stringify(line.slice(0, 100))
  const why = `server ${server} answered ${shown}: check that it runs a compatible version`
  return { code: 'protocol', isTransient: false, why }
}

/** @param definite Overrides what the code implies. Reads are always definite. */
export function errorOf(request: Request, { code, why }: Failure, definite?: boolean): StoreError {
  const what = request.key === '' ? request.verb : `${request.verb} ${shownKey(request.key)}`
  return new StoreError(code, `${what}: ${why}`, request.isRead ? true : definite)
}

/** Recognizes the reply of a server that cannot start. */
import { type Address, addressText } from '../io/io.ts'
import { textOf } from '../protocol/latin1.ts'
import { CANNOT_START } from '../protocol/memcached/error-replies.ts'

/** Counts as a refused connection: no request has had an effect, and a later attempt may succeed. */
export class FailedStartError extends Error {
  readonly code = 'ECONNREFUSED'
}

/** @returns null for any other line. */
export function failedStartIn(line: string, server: Address): FailedStartError | null {
  if (!line.startsWith(CANNOT_START)) return null
  const why = `cannot start${textOf(line.slice(CANNOT_START.length))}`
  return new FailedStartError(`server ${addressText(server)} ${why}`, { cause: new Error(why) })
}

/** Reads an item's metadata, for this package's own commands. Not part of the library's API. */
import type { CallOptions } from './api.ts'
import { keyText, type LibraryRequest, type ReplyReader, UNEXPECTED } from './requests.ts'

export const INSPECT = Symbol('inspect')

export interface ItemState {
  readonly casUnique: bigint
  readonly hasExpiry: boolean
  /** Whether the item was stored as a lock; null if the server is too old to report that. */
  readonly isLock: boolean | null
}

/** Every client that `connect` returns implements this. */
export interface Inspector {
  /** Resolves with null if the key has no item. Changes nothing, not even the access time. */
  [INSPECT](key: string, options?: CallOptions): Promise<ItemState | null>
}

const readState: ReplyReader = (line) => {
  if (line === 'EN') return null
  const [, seconds, casUnique] = /^ME [^ ]+ exp=(-1|\d+) [^ ]+ cas=(\d{1,20}) /.exec(line) ?? []
  if (casUnique === undefined) return UNEXPECTED
  const lock = / lock=(yes|no)$/.exec(line)?.[1]
  return {
    casUnique: BigInt(casUnique),
    hasExpiry: seconds !== '-1',
    isLock: lock === undefined ? null : lock === 'yes',
  } satisfies ItemState
}

export function inspectRequest(key: string): LibraryRequest {
  return {
    verb: 'inspect',
    key,
    keys: null,
    isRead: true,
    isLocal: false,
    text: `me ${keyText('inspect', key)} H\r\n`,
    body: null,
    readReply: readState,
  }
}

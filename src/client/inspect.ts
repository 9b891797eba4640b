/** Reads an item's metadata, for this package's own commands. Not part of the library's API. */
import type { CallOptions } from './api.ts'
import { keyText, type LibraryRequest, type ReplyReader, UNEXPECTED } from './requests.ts'

export const INSPECT = Symbol('inspect')

export interface ItemState {
  readonly casUnique: bigint
  /** Whether the item was stored as a lock. */
  readonly isLock: boolean
}

/** Every client that `connect` returns implements this. */
export interface Inspector {
  /** Resolves with null if the key has no item. Changes nothing, not even the access time. */
  [INSPECT](key: string, options?: CallOptions): Promise<ItemState | null>
}

const readState: ReplyReader = (line) => {
  if (line === 'EN') return null
  const [, casUnique, lock] = /^ME [^ ]+ .* cas=(\d{1,20}) .* lock=(yes|no)$/.exec(line) ?? []
  if (casUnique === undefined) return UNEXPECTED
  return { casUnique: BigInt(casUnique), isLock: lock === 'yes' } satisfies ItemState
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

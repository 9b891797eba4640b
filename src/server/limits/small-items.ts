/** The limit that small items have beside the memory limit. Pure. */
import { sizeText } from '../../protocol/words.ts'
import { SMALL_BYTES_MAX } from '../keystore/item-store.ts'

/** @returns a warning if only large items can fill this memory limit; otherwise null. */
export function smallItemsWarning(flag: string, limitBytes: number): string | null {
  if (limitBytes <= SMALL_BYTES_MAX) return null
  const most = sizeText(SMALL_BYTES_MAX)
  return `items of up to 64 KiB can fill only ${most} of the memory limit, and the server is then full: unless you store larger items, use ${flag} ${SMALL_BYTES_MAX / 2 ** 20}m`
}

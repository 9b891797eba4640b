/** Converts between the keys that a program uses and those in the store, which begin with `keyPrefix`. Pure. */
import { KEY_BYTES_MAX } from '../protocol/bounds.ts'
import { StoreError } from './errors.ts'
import { FILL_LOCK_SUFFIX } from './filler.ts'
import { isLibraryKey } from './requests.ts'

export class KeyPrefix {
  /** Empty if the client has none. */
  readonly text: string

  /** @throws StoreError `invalid` */
  constructor(text = '') {
    const isValid = typeof text === 'string' && text.isWellFormed() && isLibraryKey(`${text}k`)
    if (!isValid) {
      const rule = `text of less than ${KEY_BYTES_MAX} bytes without spaces or control characters`
      throw new StoreError('invalid', `connect: keyPrefix must be ${rule}: ${String(text)}`)
    }
    this.text = text
  }

  /** An empty key, or one that is no string, stays invalid. */
  add(key: string): string {
    return key === '' ? key : this.addToPrefix(key)
  }

  addToPrefix(prefix: string): string {
    return typeof prefix === 'string' ? this.text + prefix : prefix
  }

  /**
   * @param stored A key that a server has listed.
   * @returns null if no call would accept it. Other clients can store keys with spaces. The
   * locks of `getOrSet` are left out too.
   */
  remove(stored: string): string | null {
    const key = stored.slice(this.text.length)
    return key !== '' && isLibraryKey(stored) && !key.endsWith(FILL_LOCK_SUFFIX) ? key : null
  }

  removeFromAll<T>(found: Map<string, T>): Map<string, T> {
    return new Map([...found].map(([key, value]) => [key.slice(this.text.length), value]))
  }
}

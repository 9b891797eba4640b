/**
 * Hides the IDs in a key before it is shown. Pure.
 *
 * A session's ID is a password, and screens and logs end up in tickets and chats. So this errs on the side of
 * hiding, and also hides the digests in the keys of a cache.
 */
import { isNamedSession, isReadable, SHORT_ID_LENGTH } from './key-shapes.ts'
import { recognizeKey } from './known-keys.ts'

const HIDDEN = '...'
const TOKEN = new RegExp(`[\\w,+/=%-]{${SHORT_ID_LENGTH},}`, 'g')
const LEADING_WORDS = /^([a-z]{3,15}[_/-])*/
/** A long run of letters or digits passes for a word or a number, and so can a UUID. */
const READABLE_ID = new RegExp(`[A-Za-z0-9]{${SHORT_ID_LENGTH}}|(-[0-9a-f]{4}){3}-`, 'i')
const LAST_PART = /[A-Za-z0-9]+$/

/** @param key A key, a prefix, or a line that names one. */
export function withoutIds(key: string): string {
  const known = recognizeKey(key)
  const hidden = (known?.prefix ?? key).replace(TOKEN, (token) => {
    const [words = ''] = LEADING_WORDS.exec(token) ?? []
    const rest = token.slice(words.length)
    return isReadable(token) && !READABLE_ID.test(rest) ? token : words + HIDDEN
  })
  if (known) return hidden + HIDDEN
  return hidden === key && isNamedSession(key) ? key.replace(LAST_PART, HIDDEN) : hidden
}

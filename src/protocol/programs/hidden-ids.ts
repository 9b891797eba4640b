/**
 * Hides the IDs in a key before it is shown. Pure.
 *
 * A session's ID is a password, and screens and logs end up in tickets and chats. So this errs on the side of
 * hiding, and also hides the digests in the keys of a cache.
 */
import { isNamedSession, isReadable, SHORT_ID_LENGTH } from './key-shapes.ts'
import { recognizeKey } from './known-keys.ts'
import { SESSION_NAME } from './possible-sessions.ts'

const HIDDEN = '...'
const TOKEN = new RegExp(`[\\w,+/=%-]{${SHORT_ID_LENGTH},}`, 'g')
/** A shorter ID is told from a word by its digits or capitals in the middle. */
const SHORT_TOKEN =
  /(?<![A-Za-z0-9])(?=[A-Za-z0-9]*(\d[A-Za-z]+\d|[a-z][A-Z]{2}|\d[a-z]*[A-Z]))[A-Za-z0-9]{10,}/g
const LEADING_WORDS = /^([a-z]{3,15}[_/-])*/
/** A long run of letters or digits passes for a word or a number, and so can a UUID. */
const READABLE_ID = new RegExp(`[A-Za-z0-9]{${SHORT_ID_LENGTH}}|(-[0-9a-f]{4}){3}-`, 'i')
const PART = /[A-Za-z0-9]+/g

/** @param key A key, a prefix, or a line that names one. */
export function withoutIds(key: string): string {
  const known = recognizeKey(key)
  const withoutLong = (known?.prefix ?? key).replace(TOKEN, (token) => {
    const [words = ''] = LEADING_WORDS.exec(token) ?? []
    const rest = token.slice(words.length)
    return isReadable(token) && !READABLE_ID.test(rest) ? token : words + HIDDEN
  })
  const hidden = withoutLong.replace(SHORT_TOKEN, HIDDEN)
  if (known) return hidden + HIDDEN
  if (hidden !== key || !isNamedSession(key)) return hidden
  // The ID is short. It is the last part, or a part with a digit after the session's name.
  const nameAt = key.search(SESSION_NAME)
  return key.replace(PART, (part, at: number) => {
    const isId = at + part.length === key.length || (at > nameAt && /\d/.test(part))
    return isId ? HIDDEN : part
  })
}

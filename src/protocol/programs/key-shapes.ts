/**
 * Finds the forms of keys whose software is unknown. Pure.
 *
 * An alphabet that is too narrow would miss later sessions, so a form is as wide as its keys leave possible.
 */
import type { Alphabet, KeyForm } from './key-forms.ts'
import { SESSION_NAME } from './possible-sessions.ts'
import { formOf, TOMCAT_KEY } from './session-values.ts'

const ID_LENGTH_MIN = 20
/** 64 bits in hexadecimal. A key of that length needs a cookie or an entry to show that it is a session. */
export const SHORT_ID_LENGTH = 16
/** An ID that is a number loses its leading zeros. Dancer's ID is several decimal numbers. */
export const LENGTH_SPREAD = { decimal: 8, other: 3 } as const
const OUTLINES: readonly (readonly [Alphabet, RegExp])[] = [
  ['tomcat', TOMCAT_KEY],
  ['uuid', /^(.*)([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})$/is],
  ['digits', /^(|.*[^A-Za-z0-9])(\d{20,})$/s],
  ['hex', /^(.*?)([0-9a-f]{20,})$/s],
  ['base64url', /^(.*?)([\w-]{20,})$/s],
  ['php64', /^()([A-Za-z0-9,-]{20,})$/],
]
/** So many characters of base64url lack a hyphen and an underscore three times in a million. */
export const ALNUM_CHARACTERS_MIN = 400
/** Fewer random IDs could begin alike by chance. */
const SHARED_NAME_KEYS_MIN = 3

const SHORT_ID = /(^|[^A-Za-z0-9])(?=[A-Za-z]*\d)(?=\d*[A-Za-z])[A-Za-z0-9]{16,19}$/
const LONG_ID = /[A-Za-z0-9]{16}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-|(?=[\w-]*[a-z\d][A-Z])[\w-]{22}$/
const SESSION_BESIDE_ID = /(sess[a-z_]*|sid)([:/|#.].|[_-]?\d)|\d[:/|#._-]sess[a-z]*$/i

export interface KeyShape<T> {
  /** null if the keys have an ID before the last ID, or a brace. */
  readonly form: KeyForm | null
  readonly members: readonly T[]
}

/** Whether this text is words and numbers with separators, as a random ID almost never is. */
export function isReadable(text: string): boolean {
  const parts = text.split(/[^A-Za-z0-9]+/)
  return parts.length > 1 && parts.every((part) => /^[A-Z]?[a-z]*\d*$/.test(part))
}

/** Whether the key ends in an ID that is too short for the guess of a running server. */
export function endsInShortId(key: string): boolean {
  return SHORT_ID.test(key)
}

/** Whether the key has the word and an ID, unlike `stats:sessions` or the title of a page. */
export function isNamedSession(key: string): boolean {
  if (!SESSION_NAME.test(key)) return false
  return LONG_ID.test(key) || SESSION_BESIDE_ID.test(key)
}

/** @returns the largest first. Keys that do not end in an ID are left out. */
export function shapesOf<T extends { readonly key: string }>(sample: readonly T[]): KeyShape<T>[] {
  const groups = new Map<
    string,
    { alphabet: Alphabet; prefix: string; ids: string[]; members: T[] }
  >()
  for (const member of sample) {
    const outline = OUTLINES.find(([, pattern]) => pattern.test(member.key))
    if (!outline) continue
    const [alphabet, pattern] = outline
    const [, prefix = '', id = ''] = pattern.exec(member.key) ?? []
    const name = `${alphabet} ${alphabet === 'digits' ? '' : id.length} ${prefix}`
    const group = groups.getOrInsert(name, { alphabet, prefix, ids: [], members: [] })
    group.ids.push(id)
    group.members.push(member)
  }
  return [...groups.values()]
    .map(({ alphabet, prefix, ids, members }) => ({
      form: narrowed(prefix, alphabet, ids),
      members,
    }))
    .sort((a, b) => b.members.length - a.members.length)
}

/** @param ids They have the same length, unless they are numbers. */
function narrowed(prefix: string, alphabet: Alphabet, ids: readonly string[]): KeyForm | null {
  const [first = ''] = ids
  if (alphabet === 'digits') {
    const lengths = ids.map(({ length }) => length)
    const [least, greatest] = [Math.min(...lengths), Math.max(...lengths)]
    const min = Math.min(least, Math.max(SHORT_ID_LENGTH, greatest - LENGTH_SPREAD.decimal))
    return formOf(prefix, alphabet, min, greatest + LENGTH_SPREAD.other)
  }
  if (alphabet !== 'base64url') return formOf(prefix, alphabet, first.length)
  const name = ids.length < SHARED_NAME_KEYS_MIN ? '' : sharedName(ids)
  const characters = ids.map((id) => id.slice(name.length)).join('')
  const isAlnum = characters.length >= ALNUM_CHARACTERS_MIN && !/[_-]/.test(characters)
  return formOf(prefix + name, isAlnum ? 'alnum' : alphabet, first.length - name.length)
}

/** The words with which all IDs begin, as in `laravel_cache_`. */
function sharedName(ids: readonly string[]): string {
  const [first = ''] = ids
  let length = 0
  while (length < first.length - ID_LENGTH_MIN && ids.every((id) => id[length] === first[length]))
    length++
  return first.slice(0, length).replace(/[^_-]*$/, '')
}

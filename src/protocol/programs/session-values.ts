/**
 * Recognizes by their values the sessions of software that gives their keys no fixed prefix. Pure.
 * Keys are latin1 strings.
 *
 * The patterns hold for each serializer of the software. They lie near the beginning of a value where
 * that is possible: we inflate only the beginning of a compressed value, and FastLZ, with which PHP's
 * extension memcached compresses larger values, leaves the beginning as it is.
 *
 * Sources:
 * - Laravel: Session/Store.php
 * - express-session: session/session.js and session/cookie.js; its IDs are 24 random bytes
 * - Roundcube: session/memcached.php and session/memcache.php
 * - Tomcat: TranscoderService.java and SessionIdFormat.java of memcached-session-manager
 * - LemonLDAP::NG: Common/Session.pm, on top of Apache::Session
 */
import { constants, unzipSync } from 'node:zlib'
import { type Alphabet, KeyForm } from './key-forms.ts'
import { LARAVEL_ID, SESSION_NAME } from './possible-sessions.ts'

/** Only so much of a value is examined. */
export const EXAMINED_BYTES = 64 * 1024

/** Only so much of a compressed value is inflated. The second size fits the output at any ratio. */
const INFLATED_INPUT_BYTES = [2_048, 256]
const INFLATION = { finishFlush: constants.Z_SYNC_FLUSH, maxOutputLength: 260 * 1024 }
/** PHP's extension memcached puts four bytes of length before the header. */
const HEADER_OFFSETS = [0, 4]
/** zlib's header at each level of compression, and gzip's header. */
const HEADERS = [0x7801, 0x785e, 0x789c, 0x78da, 0x1f8b]

interface SessionPattern {
  readonly software: string
  readonly value: RegExp
  /** The keys that the software makes by default. The groups are the prefix and the ID. */
  readonly keys: readonly (readonly [Alphabet, RegExp])[]
  /** Whether the software accepts no other IDs. */
  readonly hasFixedIds?: boolean
}

const BARE_HEX = ['hex', /^()([0-9a-f]{32,})$/] as const
export const TOMCAT_KEY = /^(|.*?[^A-Za-z0-9])([0-9A-F]{32})(?:[-.].*)?$/s

/** The first pattern that matches applies. */
const PATTERNS: readonly SessionPattern[] = [
  {
    software: 'Laravel',
    value: /^.{0,8}a:\d+:\{.*?s:6:"_token"|^.{0,8}\{(.*?,)?"_token":"/s,
    keys: [['alnum', /^(.*)([A-Za-z0-9]{40})$/s]],
    // The input of a request has `_token` too, and may be cached.
    hasFixedIds: true,
  },
  {
    software: 'express-session',
    value: /^\{"cookie":\{[^{}]*"originalMaxAge":/,
    // A longer ID can have a hyphen or an underscore at that position, but rarely after a word.
    keys: [['base64url', /^(|.*[^\w-]|.*[a-z]{4}[_-])([\w-]{32})$/s]],
  },
  {
    software: 'Roundcube',
    value: /^.{0,24}(changed|expires_at).{1,40}?ip.{1,80}?vars/s,
    keys: [BARE_HEX, ['base32', /^()([0-9a-v]{22,})$/], ['php64', /^()([A-Za-z0-9,-]{22,})$/]],
  },
  {
    software: 'Tomcat',
    // The version of the format, 42 bytes of lengths, times and flags, and then the ID.
    // biome-ignore lint/suspicious/noControlCharactersInRegex: the value is binary
    value: /^\x00[\x01\x02].{22}[01]{2}.{18}[0-9A-F]{32}/s,
    keys: [['tomcat', TOMCAT_KEY]],
  },
  { software: 'LemonLDAP::NG', value: /^(?=.*_session_id).*_session_kind/s, keys: [BARE_HEX] },
  {
    software: 'Apache::Session',
    // JSON, or Perl's Storable, in which the length precedes the name.
    // biome-ignore lint/suspicious/noControlCharactersInRegex: the value is binary
    value: /^\{(.*,)?"_session_id":"|\x00\x0b_session_id/s,
    keys: [BARE_HEX],
  },
]

export interface RecognizedSession {
  readonly software: string
  /** null unless the key is such as the software makes by default. */
  readonly form: KeyForm | null
}

export function recognizeSession(key: string, value: Buffer): RecognizedSession | null {
  const text = inflated(value).toString('latin1', 0, EXAMINED_BYTES)
  const pattern = PATTERNS.find((each) => each.value.test(text))
  if (!pattern) return null
  const forms = pattern.keys.flatMap(([alphabet, shape]) => {
    const [, prefix = '', id] = shape.exec(key) ?? []
    return id ? (formOf(prefix, alphabet, id.length) ?? []) : []
  })
  const form = forms.find((each) => each.matches(key)) ?? null
  return form || !pattern.hasFixedIds ? { software: pattern.software, form } : null
}

/** The beginning of a compressed value, or else the value itself. */
function inflated(value: Buffer): Buffer {
  for (const start of HEADER_OFFSETS) {
    if (value.length < start + 2 || !HEADERS.includes(value.readUInt16BE(start))) continue
    for (const bytes of INFLATED_INPUT_BYTES) {
      try {
        return unzipSync(value.subarray(start, start + bytes), INFLATION)
      } catch {
        // The output is too long, or other bytes look like a header.
      }
    }
  }
  return value
}

/**
 * Laravel stores its sessions in its cache, so the other keys with their prefix are cache, although many end
 * in a digest. The sessions of another site or program can have that prefix too.
 * @returns null for other software.
 */
export function cacheBeside(
  software: string | undefined,
  { prefix }: KeyForm,
): ((key: string) => boolean) | null {
  if (software !== 'Laravel' || prefix === '') return null
  return (key) =>
    key.startsWith(prefix) && !LARAVEL_ID.test(key) && !SESSION_NAME.test(key.slice(prefix.length))
}

/** What may be a whole ID: a long token, a UUID, or base64url with its many capitals. No report shows that. */
export const ANY_ID =
  /(?=[A-Za-z]*\d)[A-Za-z0-9]{20}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-|(?=(?:[\w-]*?[a-z\d][A-Z]){3})[\w-]{22}/

/** @returns null if the prefix does not suit a form. */
export function formOf(
  prefix: string,
  alphabet: Alphabet,
  idLength: number,
  idLengthMax = idLength,
): KeyForm | null {
  const { text } = new KeyForm(prefix, alphabet, idLength, idLengthMax)
  return ANY_ID.test(prefix) ? null : KeyForm.parse(text)
}

/** The forms of the other keys without which these sessions are invalid, or have no backup. */
function companionsOf({ prefix, alphabet, idLength }: KeyForm): KeyForm[] {
  if (alphabet !== 'tomcat' || /^(bak|validity):/.test(prefix)) return []
  return [`validity:${prefix}`, `bak:${prefix}`, `bak:${prefix}validity:${prefix}`].flatMap(
    (each) => formOf(each, alphabet, idLength) ?? [],
  )
}

/** The form of some sessions, and the forms that have to be kept with it. */
export function withCompanions(text: string): string[] {
  const form = KeyForm.parse(text)
  return form ? [form, ...companionsOf(form)].map((each) => each.text) : []
}

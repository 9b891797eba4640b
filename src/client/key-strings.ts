/**
 * Converts between a key's bytes and the string that programs see, without loss. Pure.
 *
 * A byte that is not part of valid UTF-8 becomes a lone surrogate, U+DC80 to U+DCFF, as in Python's
 * `surrogateescape` (PEP 383). Valid UTF-8 never decodes to a lone surrogate, so keys stay distinct.
 */
import { bytesOf, textOf } from '../protocol/latin1.ts'

const ESCAPE_BASE = 0xdc00
const ESCAPED_BYTE = /([\udc80-\udcff])/u
/** The multi-byte sequences of RFC 3629, section 4. */
const SEQUENCES = [
  String.raw`[\xc2-\xdf][\x80-\xbf]`,
  String.raw`(?:\xe0[\xa0-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]|\xed[\x80-\x9f])[\x80-\xbf]`,
  String.raw`(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf]{2}`,
]
const NOT_ASCII = new RegExp(String.raw`(?:${SEQUENCES.join('|')})+|[\x80-\xff]`, 'g')

/** @param bytes A latin1 string: one character per byte. */
export function keyString(bytes: string): string {
  return bytes.replace(NOT_ASCII, (match) =>
    match.length > 1 ? textOf(match) : String.fromCharCode(ESCAPE_BASE + match.charCodeAt(0)),
  )
}

/** The inverse of `keyString`. @returns a latin1 string. */
export function keyBytes(key: string): string {
  if (!ESCAPED_BYTE.test(key)) return bytesOf(key)
  const parts = key.split(ESCAPED_BYTE).map((part, at) => {
    const isEscaped = at % 2 === 1
    return isEscaped ? String.fromCharCode(part.charCodeAt(0) - ESCAPE_BASE) : bytesOf(part)
  })
  return parts.join('')
}

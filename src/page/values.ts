/** Converts a value to and from text, JSON or hex. Editable forms round-trip exactly. Pure. */

export type Form = 'text' | 'json' | 'bytes'
export type Bytes = Uint8Array<ArrayBuffer>

/** Browsers take seconds to lay out much more. */
export const SHOWN_BYTES_MAX = 256 * 1024
const INDENT_MAX = 16

export interface Shown {
  readonly text: string
  /** Why it can't be edited in this form; null if it can. */
  readonly whyFixed: string | null
}

export function shownAs(form: Form, value: Bytes): Shown {
  const part = value.subarray(0, SHOWN_BYTES_MAX)
  const text =
    form === 'bytes' ? hexOf(part) : new TextDecoder('utf-8', { ignoreBOM: true }).decode(part)
  if (part.length < value.length) {
    return {
      text,
      whyFixed:
        'Only the first 256 KiB are shown. Use raftcached client get KEY for the whole value.',
    }
  }
  if (form === 'json') {
    return isJson(text)
      ? { text: indented(text), whyFixed: 'Indented for reading; it is edited as text.' }
      : { text, whyFixed: 'This value is not JSON.' }
  }
  if (form === 'bytes' || isEditableText(value)) return { text, whyFixed: null }
  return { text, whyFixed: 'A text field would change some of its bytes; it is edited as bytes.' }
}

/** @returns null if bytes are not written as pairs of hexadecimal digits. */
export function parseValue(form: Form, text: string): Bytes | null {
  if (form !== 'bytes') return new Uint8Array(new TextEncoder().encode(text))
  if (text.replace(/[\da-f]{2}|\s/gi, '') !== '') return null
  return Uint8Array.from(text.match(/\S\S/g) ?? [], (pair) => Number.parseInt(pair, 16))
}

/** Whether the value is UTF-8 that a text field preserves; a text field turns CR into LF. */
export function isEditableText(value: Bytes): boolean {
  if (value.some((byte) => byte < 32 && byte !== 9 && byte !== 10)) return false
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(value)
    return true
  } catch {
    return false
  }
}

export function areSame(a: Bytes, b: Bytes): boolean {
  return a.length === b.length && a.every((byte, at) => byte === b[at])
}

function hexOf(value: Bytes): string {
  const pairs = Array.from(
    value,
    (byte, at) => `${byte.toString(16).padStart(2, '0')}${at % 16 === 15 ? '\n' : ' '}`,
  )
  return pairs.join('').trimEnd()
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Works on tokens, because parsing and reserializing would round large numbers. */
function indented(json: string): string {
  let depth = 0
  const newLine = () => `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`
  return json.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') {
      depth++
      return token + newLine()
    }
    if (token === '}' || token === ']') {
      depth--
      return newLine() + token
    }
    return token === ',' ? token + newLine() : token === ':' ? ': ' : token.trim()
  })
}

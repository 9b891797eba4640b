/**
 * Escapes untrusted text so that it stays on one line, cannot control a terminal, and hides no
 * characters. `printable` takes raw bytes, and Bash's `printf %b` reverses it:
 *
 * - A backslash becomes `\\`; line endings and tabs become `\n`, `\r`, `\t`.
 * - Other control characters become `\xHH`, byte by byte. So do invisible characters such as U+202E
 *   (right-to-left override), unless they are part of an emoji or join two letters.
 * - If the input is not valid UTF-8, every non-ASCII byte becomes `\xHH`.
 *
 * `onOneLine` is for output read by programs, and leaves invisible characters unescaped.
 * `printableMessage` keeps backslashes, because a message may contain output of `printable`.
 */
import { decodeUtf8 } from './latin1.ts'

const PLAIN = /^[ -[\]-~]*$/
const NOT_PLAIN = /[^ -[\]-~]/g

/** Emoji, and the scripts from Arabic to Mongolian, which use zero-width (non-)joiners. */
const JOINED = String.raw`[\p{Extended_Pictographic}\p{Emoji_Modifier}\u0620-\u109f\u1780-\u18af]`
const SEEN = [
  String.raw`${JOINED}\ufe0f?[\u200c\u200d](?=${JOINED})`,
  String.raw`\p{Extended_Pictographic}[\ufe0e\ufe0f]`,
  String.raw`[0-9#*]\ufe0f(?=\u20e3)`,
].join('|')
const HIDDEN = String.raw`[\p{Cc}\p{Zl}\p{Zp}\ufff9-\ufffb]|\p{Default_Ignorable_Code_Point}(?<!${SEEN})`
const UNPRINTABLE = new RegExp(HIDDEN, 'gu')
const CONTROL_OR_BACKSLASH = /[\p{Cc}\p{Zl}\p{Zp}\\]/gu
const UNPRINTABLE_OR_BACKSLASH = new RegExp(String.raw`\\|${HIDDEN}`, 'gu')

const SHORT: Readonly<Record<string, string>> = {
  '\\': '\\\\',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
}

export function printable(bytes: Buffer): string {
  return escapeIn(bytes, UNPRINTABLE_OR_BACKSLASH)
}

export function onOneLine(bytes: Buffer): string {
  return escapeIn(bytes, CONTROL_OR_BACKSLASH)
}

function escapeIn(bytes: Buffer, characters: RegExp): string {
  const text = bytes.toString('latin1')
  if (PLAIN.test(text)) return text
  const decoded = decodeUtf8(bytes)
  return decoded === null
    ? text.replace(NOT_PLAIN, (character) => escaped(character, 'latin1'))
    : decoded.replace(characters, (character) => escaped(character, 'utf8'))
}

export function printableMessage(message: string): string {
  return message.replace(UNPRINTABLE, (character) => escaped(character, 'utf8'))
}

/** @returns single-line JSON that parses to the same value as JSON.stringify's output. */
export function printableJson(value: object): string {
  return escapeJson(JSON.stringify(value))
}

/** @param json Output of JSON.stringify, which escapes only some unprintable characters. */
export function escapeJson(json: string): string {
  return json.replace(UNPRINTABLE, (character) =>
    Array.from({ length: character.length }, (_, at) => {
      return `\\u${character.charCodeAt(at).toString(16).padStart(4, '0')}`
    }).join(''),
  )
}

function escaped(character: string, encoding: 'latin1' | 'utf8'): string {
  const hex = (byte: number) => `\\x${byte.toString(16).padStart(2, '0')}`
  return SHORT[character] ?? [...Buffer.from(character, encoding)].map(hex).join('')
}

/** Prints a key, which is latin1 text with one character for each byte. */
export function printableKey(key: string): string {
  return printable(Buffer.from(key, 'latin1'))
}

/** The value in JSON: as text if it is UTF-8, else in base64. */
export function valueJson(value: Buffer): { value: string } | { base64: string } {
  const text = decodeUtf8(value)
  return text === null ? { base64: value.toString('base64') } : { value: text }
}

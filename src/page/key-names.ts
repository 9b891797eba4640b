/** How keys are shown, and which names a new key may have. Pure. */

const KEY_BYTES_MAX = 250
/** As in the library's keys, the byte 0xHH becomes the lone surrogate U+DCHH if it is not UTF-8. */
const ESCAPE_BASE = 0xdc00
/** Emoji, and the scripts from Arabic to Mongolian, in which a zero-width (non-)joiner is spelling. */
const JOINED = String.raw`[\p{Extended_Pictographic}\p{Emoji_Modifier}\ufe0f\u0620-\u109f\u1780-\u18af]`
const JOINER = String.raw`(?<=${JOINED})[\u200c\u200d](?=${JOINED})`
const INVISIBLE = new RegExp(String.raw`(?!${JOINER})[\p{Cc}\p{Cf}\p{Cs}]|^\s|\s$`, 'gu')

/** Percent-encodes only the invisible characters, with which a key would look like another key. */
export function keyLabel(key: string): string {
  if (key.search(INVISIBLE) === -1) return key
  const encoded = (character: string) =>
    /\p{Cs}/u.test(character)
      ? `%${(character.charCodeAt(0) - ESCAPE_BASE).toString(16).toUpperCase()}`
      : encodeURIComponent(character)
  return `${key.replaceAll('%', '%25').replace(INVISIBLE, encoded)} (encoded)`
}

/** Like `decodeURIComponent`, for a key that need not be UTF-8. */
export function decodeListedKey(encoded: string): string {
  const characters = /%[CD].%[89AB].|%E.(%[89AB].){2}|%F.(%[89AB].){3}|%../g
  const escaped = (byte: string) =>
    String.fromCharCode(ESCAPE_BASE + Number.parseInt(byte.slice(1), 16))
  return encoded.replace(characters, (bytes) => {
    try {
      return decodeURIComponent(bytes)
    } catch {
      return bytes.replace(/%../g, escaped)
    }
  })
}

/** Why clients would refuse this name, although HTTP accepts more; null if they would not. */
export function whyNoName(key: string): string | null {
  if (/[^!-~\x80-\u{10ffff}]|\p{Cs}/u.test(key))
    return 'Clients refuse a key with a space or a control character. Choose another name.'
  const { length } = new TextEncoder().encode(key)
  return length > KEY_BYTES_MAX
    ? `The name has ${length} bytes, and a key is limited to ${KEY_BYTES_MAX}. Shorten it.`
    : null
}

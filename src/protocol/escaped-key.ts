/** Writes any key or key prefix as one word of printable ASCII, by percent-encoding. */

const UNSAFE = /[^!-$&-~]/g

/** @param key A latin1 string: one character per byte. */
export function escapeKey(key: string): string {
  return key.replace(UNSAFE, (byte) => {
    return `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
  })
}

export function unescapeKey(word: string): string {
  if (!word.includes('%')) return word
  return word.replace(/%([0-9A-F]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)))
}

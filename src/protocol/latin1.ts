/** Servers hold keys, names and passwords as latin1 strings: one character per UTF-8 byte. */

export function bytesOf(text: string): string {
  return Buffer.from(text).toString('latin1')
}

export function textOf(bytes: string): string {
  return Buffer.from(bytes, 'latin1').toString()
}

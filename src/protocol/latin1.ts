/** Servers hold keys, names and passwords as latin1 text, one character for each byte of their UTF-8. */

export function bytesOf(text: string): string {
  return Buffer.from(text).toString('latin1')
}

export function textOf(bytes: string): string {
  return Buffer.from(bytes, 'latin1').toString()
}

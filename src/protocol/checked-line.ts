/**
 * Text lines with a checksum that detects corruption: `<text> <crc32, 8 hex digits>\n`.
 *
 * The checksum can be seeded with the line's owner (a cluster or a server), so that a line copied
 * from another owner fails verification.
 */
import { crc32 } from 'node:zlib'

export function crcHex(crc: number): string {
  return crc.toString(16).padStart(8, '0')
}

export function seedOf(owner: string): number {
  return crc32(owner)
}

export function checkedLine(text: string, seed = 0): string {
  return `${text} ${crcHex(crc32(text, seed))}\n`
}

/** @returns the text of a checked line (line ending optional), or null if it is corrupt. */
export function readCheckedLine(line: string, seed = 0): string | null {
  const match = /^(.*) ([0-9a-f]{8})\n?$/s.exec(line)
  const text = match?.[1]
  if (text === undefined || crcHex(crc32(text, seed)) !== match?.[2]) return null
  return text
}

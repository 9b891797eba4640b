/**
 * Converts binary replies (latin1) to comparable lines, one per packet with every header field.
 * Statistics are omitted, except for a few that every server has.
 */
import { HEADER_BYTES, nameOf, OPCODES, REPLY_MAGIC } from './packet.ts'

const STATISTICS = ['pid', 'curr_items', 'maxconns', 'detailed']

/** @param normalizeUnique Formats a CAS unique. */
export function linesOf(text: string, normalizeUnique: (unique: string) => string): string[] {
  const bytes = Buffer.from(text, 'latin1')
  const lines: string[] = []
  let start = 0
  while (bytes.length - start >= HEADER_BYTES && bytes[start] === REPLY_MAGIC) {
    const end = start + HEADER_BYTES + bytes.readUInt32BE(start + 8)
    if (end > bytes.length) break
    const line = lineOf(bytes.subarray(start, end), normalizeUnique)
    if (line !== null) lines.push(line)
    start = end
  }
  return start === bytes.length ? lines : [...lines, `unfinished: ${text.slice(start)}`]
}

function lineOf(reply: Buffer, normalizeUnique: (unique: string) => string): string | null {
  const opcode = reply.readUInt8(1)
  const keyBytes = reply.readUInt16BE(2)
  const extrasBytes = reply.readUInt8(4)
  const status = reply.readUInt16BE(6)
  const extrasEnd = HEADER_BYTES + extrasBytes
  const keyEnd = extrasEnd + keyBytes
  const key = reply.toString('latin1', extrasEnd, keyEnd)
  const value = reply.toString('latin1', keyEnd)
  const header = [
    nameOf(opcode),
    `status=${status}`,
    `opaque=${reply.readUInt32BE(12)}`,
    `cas=${normalizeUnique(reply.readBigUInt64BE(16).toString())}`,
    `type=${reply.readUInt8(5)}`,
  ].join(' ')
  if (opcode === OPCODES.stat && status === 0 && keyBytes > 0 && extrasBytes === 0) {
    if (!STATISTICS.includes(key)) return null
    return `${header} key=${key}${value.endsWith('END\r\n') ? ' value=(lines) END' : ''}`
  }
  const isVersion = opcode === OPCODES.version && status === 0
  const extras = reply.toString('hex', HEADER_BYTES, extrasEnd)
  return `${header} extras=${extras} key=${key} value=${isVersion ? '?' : value}`
}

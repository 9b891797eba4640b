/** memcached's binary protocol: get and set. Source: memcached's protocol_binary.h. */
import type { TextProtocol } from './text-session.ts'

const HEADER_BYTES = 24
const FLAGS_BYTES = 4
const GET = 0
const SET = 1

function packet(opcode: number, extras: Buffer, key: string, value: Buffer): Buffer {
  const header = Buffer.alloc(HEADER_BYTES)
  header[0] = 0x80
  header[1] = opcode
  header.writeUInt16BE(key.length, 2)
  header[4] = extras.length
  header.writeUInt32BE(extras.length + key.length + value.length, 8)
  return Buffer.concat([header, extras, Buffer.from(key), value])
}

/** The prefix of a successful reply: no key, status 0, and the body length. */
function head(opcode: number, extrasBytes: number, bodyBytes: number): Buffer {
  const bytes = Buffer.from([0x81, opcode, 0, 0, extrasBytes, 0, 0, 0, 0, 0, 0, 0])
  bytes.writeUInt32BE(bodyBytes, 8)
  return bytes
}

const NOTHING = Buffer.alloc(0)

export const binaryProtocol: TextProtocol = {
  read: (key) => packet(GET, NOTHING, key, NOTHING),
  write: (key, value) => packet(SET, Buffer.alloc(8), key, value),
  readShape: (_key, valueBytes) => {
    const bodyBytes = FLAGS_BYTES + valueBytes
    const bytes = HEADER_BYTES + bodyBytes
    return { bytes, head: head(GET, FLAGS_BYTES, bodyBytes), tail: NOTHING }
  },
  writeShape: { bytes: HEADER_BYTES, head: head(SET, 0, 0), tail: NOTHING },
}

/** Known differences from memcached 1.6.45 in the binary protocol; see differences.ts. */
import { is, OPCODES, type Packet, valueBytesOf } from './packet.ts'

export interface PacketDifference {
  readonly name: string
  readonly isShownBy: (packet: Packet) => boolean
}

const BODY_BYTES_MAX = 2 ** 30
const KNOWN: readonly number[] = Object.values(OPCODES)

/** Older memcached waits for the announced body, however large. */
export const PACKETS_OF_OLDER: PacketDifference = {
  name: 'binary: what memcached before 1.6.45 does otherwise',
  isShownBy: ({ lies }) => (lies.bodyBytes ?? 0) > BODY_BYTES_MAX,
}

export const PACKET_DIFFERENCES: readonly PacketDifference[] = [
  {
    name: '20: a value where none belongs, which memcached takes for the next packet',
    isShownBy: (packet) =>
      valueBytesOf(packet) > 0 && is(packet, 'stat', 'touch', 'gat', 'gatq', 'gatk', 'gatkq'),
  },
  {
    name: '20: an unknown command with a key, behind which memcached skips too much',
    isShownBy: ({ opcode, key, extras }) => !KNOWN.includes(opcode) && key + extras !== '',
  },
  {
    name: '20: a SASL list request with a key or extras, when authentication is off',
    isShownBy: (packet) => is(packet, 'saslList') && packet.key + packet.extras !== '',
  },
  {
    name: '20: statistics that memcached has in text only, or also when they are empty',
    isShownBy: (packet) =>
      is(packet, 'stat') && /^(?:conns|cachedump|detail dump)/.test(packet.key),
  },
]

/**
 * CRC-32 (as in zlib, Ethernet and PNG) of a byte range, optimized for short ranges.
 *
 * A zlib call and its Buffer view cost as much as checksumming 300 bytes here. Short ranges
 * therefore use lookup tables ("slicing by 8", Kounavis and Berry, 2005), and long ranges use zlib.
 *
 * A native library would save CPU time on long values, but barely raise the throughput.
 */
import { crc32 } from 'node:zlib'

const POLYNOMIAL = 0xedb88320
/** Up to this length the tables are faster than zlib. */
const TABLE_BYTES_MAX = 320

/** Each byte value's contribution to the checksum when `zeros` zero bytes follow it. */
function sliceTable(zeros: number): Int32Array {
  const table = new Int32Array(256)
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte
    for (let bit = 8 * (1 + zeros); bit > 0; bit--) {
      crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1
    }
    table[byte] = crc
  }
  return table
}

const T0 = sliceTable(0)
const T1 = sliceTable(1)
const T2 = sliceTable(2)
const T3 = sliceTable(3)
const T4 = sliceTable(4)
const T5 = sliceTable(5)
const T6 = sliceTable(6)
const T7 = sliceTable(7)

/**
 * @param before The checksum of the preceding bytes, or a seed.
 * @returns an unsigned 32-bit number.
 */
export function crc32Of(bytes: Buffer, start: number, end: number, before = 0): number {
  return end - start > TABLE_BYTES_MAX
    ? crc32(bytes.subarray(start, end), before)
    : byTables(bytes, start, end, before)
}

function byTables(bytes: Uint8Array, start: number, end: number, before: number): number {
  let crc = ~before
  let at = start
  for (; at + 8 <= end; at += 8) {
    crc ^=
      (bytes[at] as number) |
      ((bytes[at + 1] as number) << 8) |
      ((bytes[at + 2] as number) << 16) |
      ((bytes[at + 3] as number) << 24)
    crc =
      (T7[crc & 255] as number) ^
      (T6[(crc >>> 8) & 255] as number) ^
      (T5[(crc >>> 16) & 255] as number) ^
      (T4[crc >>> 24] as number) ^
      (T3[bytes[at + 4] as number] as number) ^
      (T2[bytes[at + 5] as number] as number) ^
      (T1[bytes[at + 6] as number] as number) ^
      (T0[bytes[at + 7] as number] as number)
  }
  for (; at < end; at++) crc = (T0[(crc ^ (bytes[at] as number)) & 255] as number) ^ (crc >>> 8)
  return ~crc >>> 0
}

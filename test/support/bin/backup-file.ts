/** Builds the bytes of a backup. */

import { crc32 } from 'node:zlib'
import {
  firstLine,
  itemLine,
  type KeystoreHeader,
  lastLine,
} from '../../../src/server/keystore/keystore-file.ts'

/** The key is latin1 text, with one character for each byte. */
export type Row = readonly [
  key: string,
  value: string,
  flags?: number,
  expiresAtMs?: number,
  marks?: number,
]

export function backupFile(rows: readonly Row[], more: Partial<KeystoreHeader> = {}): Buffer {
  const header: KeystoreHeader = {
    clusterId: 'c1',
    group: 0,
    index: 5,
    term: 1,
    timeMs: 1_000,
    flushAtMs: 0,
    config: { members: [], floor: 2, protocol: 10 },
    ...more,
  }
  const items = rows.map(([key, text, flags = 0, expiresAtMs = 0, marks = 0]) => {
    const value = Buffer.from(text, 'latin1')
    const line = itemLine(key, { value, flags, expiresAtMs, casUnique: 1, marks })
    return Buffer.from(`${line}${text}\r\n`, 'latin1')
  })
  const body = Buffer.concat([firstLine(header, rows.length), ...items])
  return Buffer.concat([body, Buffer.from(lastLine(crc32(body)))])
}

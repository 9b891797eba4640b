/**
 * `raftcached client export`: writes all items of a cluster, as of one log index, as JSON Lines.
 *
 * It takes a backup from a server, next to the output, and converts it. It never reuses the backup
 * of an interrupted export, whose items may be outdated.
 *
 * Items expired at that index are skipped. A pending delayed `flush_all` becomes an expiry time.
 */

import { dirname } from 'node:path'
import type { ClusterAccess } from '../admin/cluster.ts'
import { LEASE_S_MAX } from '../client/requests.ts'
import type { Io } from '../io/io.ts'
import { readOnlyDisk } from '../io/read-only-disk.ts'
import { PINNED } from '../server/keystore/item.ts'
import type { KeystoreItem } from '../server/keystore/item-store.ts'
import {
  KeystoreCorruptError,
  type KeystoreHeader,
  readKeystore,
  wallTimeOf,
} from '../server/keystore/keystore-file.ts'
import { takeBackup } from './backup/take.ts'
import { cantWrite, FileError } from './errors.ts'
import { exportLine } from './item-line.ts'
import { isTransient } from './transient.ts'

export interface ExportTask {
  readonly cluster: ClusterAccess
  readonly path: string
}

export interface Exported {
  readonly items: number
  /** Items whose keys are not text. A `--json` field. */
  readonly odd: number
  /** The last log entry that the items include. */
  readonly index: number
}

export async function exportFile(task: ExportTask, take = takeBackup): Promise<Exported> {
  const { cluster, path } = task
  const { disk } = cluster.io
  await disk.list(dirname(path)).catch(cantWrite(path))
  // This file is replaced and removed, so it must not have a name that users give to their own copies.
  const backupPath = `${path}.tmp-keystore`
  await take(cluster, backupPath, { purpose: 'export' })
  try {
    return await writeLines(cluster.io, backupPath, path)
  } finally {
    await disk.remove(backupPath)
  }
}

export function joinLines(lines: readonly string[]): Buffer {
  return Buffer.from(lines.map((line) => `${line}\n`).join(''))
}

async function writeLines(io: Io, backupPath: string, path: string): Promise<Exported> {
  const { disk } = io
  const part = `${path}.tmp`
  const file = await disk.open(part, { create: true }).catch(cantWrite(part))
  let offset = 0
  const write = async (lines: readonly string[]) => {
    const text = joinLines(lines)
    await file.write([text], offset).catch(cantWrite(part))
    offset += text.length
  }
  try {
    const exported = await convertToLines(io, backupPath, write)
    await file.datasync().catch(cantWrite(part))
    await disk.rename(part, path).catch(cantWrite(path))
    await disk.syncDirectory(dirname(path))
    return exported
  } catch (error) {
    await disk.remove(part).catch(() => {})
    throw error
  } finally {
    await file.close()
  }
}

/** Converts a backup into lines. Each read waits until the previous read's lines are written. */
export async function convertToLines(
  io: Io,
  backupPath: string,
  write: (lines: readonly string[]) => Promise<void>,
): Promise<Exported> {
  let items = 0
  let odd = 0
  let lines: string[] = []
  const flush = async () => {
    const written = lines
    lines = []
    await write(written)
  }
  const onItem = (key: string, item: KeystoreItem, header: KeystoreHeader) => {
    const atMs = expiryOf(item, header)
    if (atMs !== 0 && atMs <= header.timeMs) return
    const expiresAtMs = atMs === 0 ? 0 : wallTimeOf(header, atMs)
    const { value, flags } = item
    const line = exportLine({ key, value, flags, expiresAtMs, isTransient: isMarked(item, header) })
    items++
    if (line.startsWith('{"keyBase64"')) odd++
    lines.push(line)
  }
  const reading = readKeystore(readOnlyDisk(io.disk, flush), backupPath, onItem)
  const header = await reading.catch(badBackup(backupPath))
  if (!header) throw new FileError(`${backupPath} is gone`)
  await flush()
  return { items, odd, index: header.index }
}

/** Rethrows errors of a corrupt or unreadable backup as FileError, and others unchanged. */
function badBackup(path: string): (error: unknown) => never {
  return (error) => {
    if (error instanceof Error && 'code' in error) {
      throw new FileError(`${path} can't be read (${error.code})`)
    }
    if (!(error instanceof KeystoreCorruptError)) throw error
    throw new FileError(`${path}: ${error.message}: export again`)
  }
}

/** A pinned item that outlasts any lease is data, and earlier versions exported it as such. */
function isMarked(item: KeystoreItem, { timeMs }: KeystoreHeader): boolean {
  const isLease = item.expiresAtMs !== 0 && item.expiresAtMs <= timeMs + 1_000 * LEASE_S_MAX
  return isTransient(isLease ? item : { ...item, marks: item.marks & ~PINNED })
}

function expiryOf({ expiresAtMs }: KeystoreItem, { flushAtMs }: KeystoreHeader): number {
  if (flushAtMs === 0) return expiresAtMs
  return expiresAtMs === 0 ? flushAtMs : Math.min(expiresAtMs, flushAtMs)
}

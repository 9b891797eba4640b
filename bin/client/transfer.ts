/**
 * Runs `raftcached client import` and `raftcached client export`, and shows their progress and
 * results.
 */

import { join } from 'node:path'
import type { ClusterAccess } from '../../src/admin/cluster.ts'
import type { Client } from '../../src/client/api.ts'
import type { Inspector } from '../../src/client/inspect.ts'
import type { Io } from '../../src/io/io.ts'
import { escapeJson, printableMessage } from '../../src/protocol/printable.ts'
import { counted } from '../../src/protocol/words.ts'
import type { Checkpoint } from '../../src/transfer/checkpoint.ts'
import { convertToLines, type Exported, exportFile, joinLines } from '../../src/transfer/export.ts'
import { importFile } from '../../src/transfer/import.ts'
import { takeBackupWithProgress } from '../lib/backup.ts'
import {
  isStream,
  type OutputDestination,
  regularFilesOnly,
  withRegularFiles,
} from '../lib/destination.ts'
import { ProgressLine } from '../lib/output.ts'
import { outputDestination, withOutputStream } from '../lib/output-stream.ts'
import { withTemporaryDirectory } from '../lib/temporary-directory.ts'
import type { CliContext } from './commands.ts'
import { EXIT, UsageError } from './outcome.ts'

const note = (text: string) =>
  process.stderr.write(`raftcached client: ${printableMessage(text)}\n`)

/** @returns the exit status. */
export async function runImport(
  io: Io,
  { client, status, timeoutMs }: CliContext,
  path: string,
  isJson: boolean,
): Promise<number> {
  const { cluster } = await status()
  const controller = new AbortController()
  // The first signal stops the import gracefully; a second one kills the process.
  const interrupt = () => controller.abort()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, interrupt)
  const progress = new ProgressLine(io.clock)
  const imported = await importFile({
    client: client as Client & Inspector,
    io,
    checkpointDisk: regularFilesOnly(io.disk),
    path,
    cluster,
    timeoutMs,
    signal: controller.signal,
    onBegin: (from: Checkpoint, totalBytes) => {
      const where = `${from.lineEnds === undefined ? 'line' : 'item'} ${from.lines}`
      if (from.lines > 0) note(`resuming after ${where}, as recorded in ${path}.progress`)
      progress.begin(totalBytes - from.bytes)
    },
    onBytes: (byteCount) => progress.add(byteCount),
    onWarning: (message) => {
      progress.clear()
      note(message)
    },
  }).finally(() => progress.clear())
  const { lines, expired, isWhole, lineEnds } = imported
  const amount = counted(lines, lineEnds === undefined ? 'line' : 'item')
  if (isJson) process.stdout.write(`${JSON.stringify({ lines, expired, isWhole })}\n`)
  if (!isWhole) {
    note(`interrupted: ${amount} of ${path} stored; run the same command to resume`)
    return EXIT.interrupted
  }
  const rest = expired > 0 ? `, ${expired} of them expired and left out` : ''
  if (!isJson) process.stdout.write(`imported ${amount}${rest}\n`)
  return EXIT.done
}

/** @returns the exit status. */
export async function runExport(
  cluster: ClusterAccess,
  path: string,
  flags: { readonly json?: boolean; readonly force?: boolean },
): Promise<number> {
  const destination = outputDestination(path)
  const { kind } = destination
  if (kind !== 'absent' && kind !== 'stdout' && !flags.force) {
    const action = kind === 'stream' ? 'write to' : 'replace'
    throw new UsageError(`${path} already exists: add --force to ${action} it`)
  }
  const exported = isStream(destination)
    ? await exportToStream(cluster, destination)
    : await exportFile(
        { cluster: withRegularFiles(cluster), path: destination.path },
        takeBackupWithProgress,
      )
  const { items, odd, index } = exported
  if (odd > 0) note(`${counted(odd, 'key')} not text: see the field keyBase64`)
  const line = `exported ${counted(items, 'item')}, as of entry ${index}`
  const result = flags.json ? JSON.stringify(exported) : line
  if (!isStream(destination)) process.stdout.write(`${result}\n`)
  else if (flags.json) process.stderr.write(`${result}\n`)
  else note(result)
  return EXIT.done
}

/** Writes the lines to standard output, a pipe or a device. The backup is a temporary file. */
function exportToStream(cluster: ClusterAccess, destination: OutputDestination): Promise<Exported> {
  return withOutputStream(destination, (output) =>
    withTemporaryDirectory('export', async (directory) => {
      const backupPath = join(directory, 'backup')
      await takeBackupWithProgress(cluster, backupPath, { purpose: 'export' })
      return convertToLines(cluster.io, backupPath, async (lines) => {
        if (lines.length > 0)
          await output.write(joinLines(output.isTerminal ? lines.map(escapeJson) : lines))
      })
    }),
  )
}

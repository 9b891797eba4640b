/** `raftcached backup`: writes the durable items of a cluster to a file, a pipe or a directory. */

import { join } from 'node:path'
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { ClusterAccess } from '../../../src/admin/cluster.ts'
import { explain } from '../../../src/admin/explain.ts'
import { describeSpan } from '../../../src/admin/format.ts'
import { recordBackup } from '../../../src/admin/record-backup.ts'
import { addressText } from '../../../src/io/io.ts'
import { variableOfFlag } from '../../../src/options/table.ts'
import { parseCount } from '../../../src/options/values.ts'
import { printableMessage } from '../../../src/protocol/printable.ts'
import { counted } from '../../../src/protocol/words.ts'
import { SettingError } from '../../../src/server/setting-error.ts'
import { BackupDirectory } from '../../../src/transfer/backup/directory.ts'
import { runSchedule } from '../../../src/transfer/backup/schedule.ts'
import type { BackupOptions, SavedBackup } from '../../../src/transfer/backup/take.ts'
import { takeBackupWithProgress } from '../../lib/backup.ts'
import { copyToOutput } from '../../lib/backup-pipe.ts'
import {
  addClusterFlags,
  type ClusterFlags,
  clusterOf,
  defaultToStandalone,
} from '../../lib/cluster-flags.ts'
import { isStream, type OutputDestination, withRegularFiles } from '../../lib/destination.ts'
import { environmentWarnings, isUnit } from '../../lib/environment-warnings.ts'
import { io } from '../../lib/io.ts'
import { printProgress } from '../../lib/output.ts'
import { outputDestination, withOutputStream } from '../../lib/output-stream.ts'
import {
  addServiceOptions,
  printError,
  reportReady,
  withPriority,
} from '../../lib/service-manager.ts'
import { exit, onStopSignal } from '../../lib/signals.ts'
import { withTemporaryDirectory } from '../../lib/temporary-directory.ts'
import { publishUnitWarnings } from '../../lib/unit-warnings.ts'
import { checkTarget } from './target.ts'

interface BackupFlags extends ClusterFlags {
  readonly force?: boolean
  readonly to?: string
  readonly every?: number
  readonly keep?: number
  readonly withCache?: boolean
}

export function register(program: Command): void {
  const option = (flags: string, help: string): Option =>
    new Option(flags, help).env(variableOfFlag(`--backup-${/\w[\w-]*/.exec(flags)?.[0]}`))
  addClusterFlags(
    addServiceOptions(program.command('backup [file]'), 'backup'),
    'take the backup from this server',
  )
    .description('write a snapshot of the durable items of a running cluster to a file')
    .option('--force', 'overwrite an existing file, or write to a named pipe or a device')
    .addOption(option('--with-cache', 'in cache mode: include the cached items too'))
    .addOption(option('--to <dir>', 'write a file named after the cluster and the time here'))
    .addOption(
      option(
        '--every <interval>',
        'with --to: keep running, and repeat at this interval',
      ).argParser(parseInterval),
    )
    .addOption(
      option('--keep <count>', 'with --to: keep only this many backups (default: all)').argParser(
        parseCount,
      ),
    )
    .addHelpText(
      'after',
      `
The backup contains every write of a kept key that was acknowledged before it began. In cache
mode, it has only the kept keys, unless the store keeps nothing or you add --with-cache. Under
persist-sessions, it has the possible sessions too. A volatile cache is never included. The cluster
stays available.
The backup is read from a follower if possible, and verified before the file gets its final name.
With - as the file, it is verified in $TMPDIR and then written to standard output; likewise for a
named pipe or a device.

--keep deletes only this cluster's backups, and only after a new one is verified. raftcached status
shows the age of the last good backup, and whether one with --to has failed since.

Examples:
  raftcached backup ./backup-$(date +%F)
  raftcached backup - | gzip > backup.gz
  raftcached backup --to /var/backups/raftcached --every 1h --keep 24`,
    )
    .action(async (path: string | undefined, flags: BackupFlags, command: Command) => {
      const typed = ['to', 'every', 'keep'].find((name) => {
        return command.getOptionValueSource(name) === 'cli'
      })
      if (path !== undefined && typed) {
        throw new Error(`--${typed} does not work with a file: name only a directory, with --to`)
      }
      if (isUnit()) warnOfVariables(flags)
      const cluster = await connect(flags).catch((error) => {
        throw new SettingError(explain(error))
      })
      if (path !== undefined) {
        const destination = outputDestination(path)
        await checkTarget(cluster.io.disk, destination, flags.force === true)
        if (isStream(destination)) return backUpToStream(cluster, destination, flags)
        return backUpToFile(cluster, destination.path, flags)
      }
      if (!flags.to) throw new Error('name a file, - for standard output, or --to DIR')
      if (flags.every === undefined) return backUpToDirectory(cluster, flags.to, flags)
      return backUpOnSchedule(flags.to, flags.every, command)
    })
}

function warnOfVariables({ to }: BackupFlags): void {
  const warnings = environmentWarnings('backup', to)
  publishUnitWarnings(warnings)
  for (const warning of warnings) process.stderr.write(withPriority('warn', `${warning}\n`))
}

const UNIT_MS: Readonly<Record<string, number>> = {
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
}
const INTERVAL_MS_MAX = 7 * 86_400_000

function parseInterval(text: string): number {
  const [, count, unit = ''] = /^(\d+(?:\.\d+)?) ?(s|m|min|h|d)$/.exec(text.trim()) ?? []
  const ms = Math.round(Number(count) * (UNIT_MS[unit.charAt(0)] ?? 0))
  if (ms >= 1_000 && ms <= INTERVAL_MS_MAX) return ms
  throw new InvalidArgumentError('an interval is like 30m, 1h or 1d, from 1s to 7d.')
}

/** Credentials may come from a pipe, so only the backup's own files have to be regular files. */
async function connect(flags: BackupFlags): Promise<ClusterAccess> {
  return withRegularFiles(await clusterOf(io, flags))
}

function contentsOf({ withCache }: BackupFlags): BackupOptions {
  return { purpose: withCache ? 'backup' : 'kept' }
}

async function backUpToFile(
  cluster: ClusterAccess,
  path: string,
  flags: BackupFlags,
): Promise<void> {
  const startMs = io.clock.monotonicMs()
  process.stdout.write(describe(await takeBackupWithProgress(cluster, path, contentsOf(flags))))
  await record(cluster, startMs)
}

/** Writes nothing until the backup is complete and verified. */
async function backUpToStream(
  cluster: ClusterAccess,
  destination: OutputDestination,
  flags: BackupFlags,
): Promise<void> {
  const { backup, startMs } = await withOutputStream(destination, (output) => {
    if (output.isTerminal) {
      throw new Error(`${output.name} is a terminal, and a backup is binary: pipe or redirect it`)
    }
    return withTemporaryDirectory('backup', async (directory) => {
      const path = join(directory, 'backup')
      const startMs = io.clock.monotonicMs()
      const backup = await takeBackupWithProgress(cluster, path, contentsOf(flags))
      await copyToOutput(path, output)
      return { backup, startMs }
    })
  })
  process.stderr.write(describe(backup))
  await record(cluster, startMs)
}

/** Nobody may be watching, so a failure is recorded in the cluster too. */
async function backUpToDirectory(
  cluster: ClusterAccess,
  to: string,
  flags: BackupFlags,
  take = takeBackupWithProgress,
): Promise<void> {
  const { every: everyMs = 0, keep = Number.POSITIVE_INFINITY } = flags
  const startMs = io.clock.monotonicMs()
  const directory = await BackupDirectory.open(cluster, to).catch(recordFailure)
  const { path, backup, deleted } = await directory
    .add(keep, (access, file) => take(access, file, contentsOf(flags)))
    .catch(recordFailure)
  const lines = [`${path}: ${sizeOf(backup)}`, ...deleted.map((each) => `${each}: deleted`)]
  for (const line of lines) process.stdout.write(`${printableMessage(line)}\n`)
  await record(cluster, startMs, everyMs)

  async function recordFailure(error: unknown): Promise<never> {
    // If the cluster cannot be told, that is usually why the backup failed.
    await recordBackup(cluster, startMs, { everyMs, failure: explain(error) }).catch(() => {})
    throw error
  }
}

function backUpOnSchedule(to: string, everyMs: number, command: Command): Promise<never> {
  // `takeBackupWithProgress` handles signals itself, to remove its unfinished files.
  let isTaking = false
  let hasSucceeded = false
  onStopSignal(() => isTaking || exit(0))
  const take: typeof takeBackupWithProgress = (cluster, path, options) => {
    isTaking = true
    return takeBackupWithProgress(cluster, path, options).finally(() => {
      isTaking = false
    })
  }
  reportReady()
  // The password and certificates are read each time, because they may have been replaced.
  return runSchedule(io, {
    everyMs,
    newestMs: () =>
      connect(command.opts<BackupFlags>())
        .then(async (cluster) => (await BackupDirectory.open(cluster, to)).newestMs())
        .catch(() => null),
    async backUp() {
      try {
        // The local server may have started or moved since. It must not take the place of a cluster.
        if (!hasSucceeded || command.opts().server) await defaultToStandalone(command)
        const flags = command.opts<BackupFlags>()
        await backUpToDirectory(await connect(flags), to, flags, take)
        hasSucceeded = true
        return true
      } catch (error) {
        printError(`raftcached backup: ${explain(error)}\n`)
        return false
      }
    },
    onWait: (waitMs) => process.stdout.write(`next backup in ${describeSpan(waitMs)}\n`),
  })
}

/** The backup is good even if this fails. */
function record(cluster: ClusterAccess, startMs: number, everyMs = 0): Promise<void> {
  return recordBackup(cluster, startMs, { everyMs, failure: '' }).catch((error) => {
    printProgress(
      `raftcached backup: the backup is good, but status will not show it: ${explain(error)}`,
    )
  })
}

function sizeOf({ itemCount, bytes }: SavedBackup): string {
  return `${counted(itemCount, 'item')}, ${bytes} bytes`
}

function describe(backup: SavedBackup): string {
  const { parts } = backup
  const sources = parts.map(({ from, header }, at) => {
    const source = `server ${addressText(from)}, as of entry ${header.index}`
    return parts.length === 1
      ? `${source}, `
      : `shard ${header.config.shard?.index ?? at}: ${source}\n`
  })
  return `${sources.join('')}${sizeOf(backup)}\n`
}

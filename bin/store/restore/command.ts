/**
 * `raftcached restore`: creates data directories from a backup, or copies it into a running
 * cluster.
 */

import { existsSync, realpathSync } from 'node:fs'
import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { addOptions } from '../../../src/options/parser.ts'
import { SERVICE_DIRECTORY } from '../../../src/options/service-paths.ts'
import type { FlagsOf } from '../../../src/options/table.ts'
import { parseDirectory } from '../../../src/options/values.ts'
import { SHARDS_MAX } from '../../../src/protocol/cluster/shard-state.ts'
import type { ServerAddress } from '../../../src/protocol/cluster/status.ts'
import { counted, shellWord } from '../../../src/protocol/words.ts'
import { restoreBackup } from '../../../src/server/offline/restore-backup.ts'
import { withBackupFile } from '../../lib/backup-pipe.ts'
import { addClusterFlags } from '../../lib/cluster-flags.ts'
import { programCommand } from '../../lib/command-line.ts'
import { explainData } from '../../lib/data-errors.ts'
import { io } from '../../lib/io.ts'
import { keepOwner } from '../../lib/keep-owner.ts'
import { advertised } from '../../lib/service.ts'
import { type LiveFlags, runLiveRestore } from './live-command.ts'

interface RestoreFlags extends FlagsOf<'restore'>, LiveFlags {
  readonly data?: readonly string[]
  readonly live?: boolean
}

/** The options that only one of the two modes uses, by attribute name. */
const LIVE_ONLY = ['key', 'prefix', 'overwrite', 'dryRun', 'server', 'lb', 'lbip', 'lbport']
const OFFLINE_ONLY = ['data', 'cip', 'cport', 'sip', 'sport', 'advertiseCip', 'advertiseSip']

const START_SERVICE = `A backup has no logins, so check that /etc/raftcached/serve.env is complete.
Then start the server with: sudo systemctl start raftcached-serve`
const NO_LOGINS = 'A backup has no logins. If the data required a login, add --auth-file.'

export function register(program: Command): void {
  const command = program
    .command('restore <file>')
    .description('create a new cluster from a backup, or copy its items into a running one')
    .option(
      '--data <dir>',
      'data directory to create, which must be empty or absent; repeat once per shard',
      collect,
    )
  addOptions(command, 'restore')
    .option('--live', 'copy items into a running cluster, leaving existing keys alone')
    .option('--key <key>', 'with --live: restore only this key; can be repeated', collect)
    .addOption(
      new Option('--prefix <text>', 'with --live: restore only this key prefix; can be repeated')
        .argParser(collect)
        .env('RAFTCACHED_RESTORE_PREFIX'),
    )
    .option('--overwrite', 'with --live: also replace existing keys, except held locks')
    .option('--dry-run', 'with --live: list the changes without making them')
  addClusterFlags(command, 'with --live: use this server, not a load balancer', 'live')
    .addHelpText(
      'after',
      `
The file may be - for standard input, which is copied to $TMPDIR. It is verified before anything
is changed. Items keep their flags and expiry times.

--live skips locks, placeholders and invalidated items. It also skips and names values that are
too large for the cluster, and then exits with 1.

With --data, start raftcached serve on that directory. For a dedicated cluster, start a load
balancer with an empty directory, this server with raftcached addsrv, whose addresses apply, and
more servers with empty directories. That cluster accepts writes once it has two servers.

For a sharded cluster, pass --data once per shard. This creates the first server of each shard,
on consecutive ports. The backup may come from any number of shards.

Examples:
  raftcached restore ./backup-2026-01-31 --data ./restored/srv-7001
  raftcached restore ./backup-2026-01-31 --data ./restored/srv-7001 --data ./restored/srv-7002
  raftcached restore ./backup-2026-01-31 --live --key user:42
  gunzip < backup.gz | raftcached restore - --live --prefix user: --overwrite --dry-run`,
    )
    .action((path: string, flags: RestoreFlags) => {
      assertOneMode(command, flags.live === true)
      return flags.live ? runLiveRestore(path, flags) : restoreOffline(path, flags)
    })
}

/** An empty prefix, as from an unset shell variable, would select every key. */
function collect(text: string, before: readonly string[] = []): string[] {
  return [...before, parseDirectory(text)]
}

/** Rejects typed flags of the other mode. Variables may be meant for another command. */
function assertOneMode(command: Command, isLive: boolean): void {
  const stray = command.options.find((option) => {
    const name = option.attributeName()
    const isOfOtherMode = (isLive ? OFFLINE_ONLY : LIVE_ONLY).includes(name)
    return isOfOtherMode && command.getOptionValueSource(name) === 'cli'
  })
  if (!stray) return
  throw new Error(
    isLive
      ? `${stray.long} is for a new cluster, and --live for a running one: choose one`
      : `${stray.long} is for a restore into a running cluster: add --live`,
  )
}

async function restoreOffline(named: string, flags: RestoreFlags): Promise<void> {
  const { cip, cport, sip, sport, data } = flags
  if (!data)
    throw new Error('add --data DIR to create a new cluster, or --live to use a running one')
  const address = {
    cport,
    sport,
    cip: advertised('cip', cip, flags.advertiseCip),
    sip: advertised('sip', sip, flags.advertiseSip),
  }
  await withBackupFile(named, (path) => restoreFrom(path, data, address)).catch((error) => {
    throw data.reduce((known, directory) => explainData(directory, known), error)
  })
}

function isServiceDirectory(directory: string): boolean {
  return (
    existsSync(SERVICE_DIRECTORY) && realpathSync(directory) === realpathSync(SERVICE_DIRECTORY)
  )
}

/**
 * @param directories One for each shard of the new cluster.
 * @param address The first server's address; the others get consecutive ports.
 */
async function restoreFrom(
  path: string,
  directories: readonly string[],
  address: Omit<ServerAddress, 'id'>,
): Promise<void> {
  if (new Set(directories.map((each) => resolve(each))).size < directories.length) {
    throw new Error('--data names a directory twice: each shard needs one of its own')
  }
  if (directories.length > SHARDS_MAX) throw new Error(`a cluster has at most ${SHARDS_MAX} shards`)
  const homes = directories.map((directory, at) => {
    const { cport, sport } = address
    return { directory, address: { ...address, cport: cport + at, sport: sport + at } }
  })
  const restored = await restoreBackup(io, path, homes)
  for (const directory of directories) keepOwner(directory)
  const { clusterId, servers, from, part, index, timeMs } = restored
  const asOf = `as of entry ${index} of cluster ${from}, ${new Date(timeMs).toISOString()}`
  const starts = homes.map(({ directory, address: { cport, sport } }) => {
    const data = shellWord(resolve(directory))
    return `  ${programCommand()} addsrv --data ${data} --cport ${cport} --sport ${sport}`
  })
  const ofOtherDirectory = [
    'For one server, or the first of three machines, start raftcached serve with the same --data.',
    'For a dedicated cluster, start a load balancer with fresh data, then this server with:',
    ...starts,
    'and others with empty directories: writes are accepted once there are two servers.',
    NO_LOGINS,
  ]
  const [first] = servers
  const lines =
    servers.length === 1
      ? [
          `server ${first?.serverId} of the new cluster ${clusterId}: ${counted(first?.itemCount ?? 0, 'item')}, ${asOf}`,
          '',
          ...(isServiceDirectory(directories[0] ?? '') ? [START_SERVICE] : ofOtherDirectory),
        ]
      : [
          `the new cluster ${clusterId} has ${servers.length} shards, ${asOf}`,
          ...servers.map(({ serverId, itemCount }, shard) => {
            return `shard ${shard}: server ${serverId}, ${counted(itemCount, 'item')}`
          }),
          '',
          'Start a load balancer with fresh data, then all of these servers:',
          ...starts,
          'and others with empty directories: writes are accepted once each shard has two servers.',
          NO_LOGINS,
        ]
  if (part) {
    const { index, count } = part
    lines.unshift(
      `The file contains only shard ${index} of ${count}; raftcached backup includes all shards.`,
    )
  }
  process.stdout.write(`${lines.join('\n')}\n`)
}

/** `store backup`: writes all items of a running cluster to a file. */

import { basename, dirname } from 'node:path'
import type { Command } from 'commander'
import type { Cluster } from '../../src/admin/cluster.ts'
import { addressText } from '../../src/io/io.ts'
import { cantWrite } from '../client/outcome.ts'
import { takeBackup } from '../lib/backup.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { io } from '../lib/io.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('backup <file>'), 'take the backup from this server')
    .description('write a snapshot of all items in a running cluster to a file')
    .option('--force', 'overwrite an existing file')
    .addHelpText(
      'after',
      `
The backup contains every write acknowledged before it began, and the cluster stays available.
It is read from a follower if possible, and verified before the file gets its final name.
store keystore prints a backup, store verify checks it, and store restore creates a cluster.

Example:
  store backup ./backup-$(date +%F)`,
    )
    .action(async (path: string, flags: ClusterFlags & { force?: boolean }) =>
      backUp(await clusterOf(io, flags), path, flags.force === true),
    )
}

async function backUp(cluster: Cluster, path: string, isForced: boolean): Promise<void> {
  const { disk } = cluster.io
  const names = await disk.list(dirname(path)).catch(cantWrite(path))
  const isThere = names.includes(basename(path))
  if (isThere && !isForced) throw new Error(`${path} is there already: add --force to replace it`)
  const { parts, header, itemCount, bytes } = await takeBackup(cluster, path)
  const servers = parts.map(({ from }) => addressText(from))
  const items = `${itemCount} item${itemCount === 1 ? '' : 's'}, ${bytes} bytes`
  if (parts.length === 1) {
    process.stdout.write(`server ${servers[0]}, as of entry ${header.index}, ${items}\n`)
    return
  }
  for (const [at, part] of parts.entries()) {
    const asOf = `as of entry ${part.header.index}`
    const shard = part.header.config.shard?.index ?? at
    process.stdout.write(`shard ${shard}: server ${servers[at]}, ${asOf}\n`)
  }
  process.stdout.write(`${items}\n`)
}

/** `store restore`: creates data directories from a backup, and prints the next steps. */

import { resolve } from 'node:path'
import type { Command } from 'commander'
import { SHARDS_MAX } from '../../src/protocol/cluster/shard-map.ts'
import type { ServerAddress } from '../../src/protocol/cluster/status.ts'
import { restoreBackup } from '../../src/server/offline/restore-backup.ts'
import { commandLineOf, quoted } from '../lib/command-line.ts'
import { explainData } from '../lib/data-errors.ts'
import { io } from '../lib/io.ts'
import { advertised } from '../lib/service.ts'
import { type AddressFlags, addAddressFlags } from '../lib/service-flags.ts'

export function register(program: Command): void {
  addAddressFlags(program.command('restore <file>'))
    .description("create the data directory of a new cluster's first server from a backup")
    .requiredOption(
      '--data <dir>',
      'data directory to create, which must be empty or absent; repeat once per shard',
      (directory: string, before: readonly string[] = []) => [...before, directory],
    )
    .addHelpText(
      'after',
      `
Pass the addresses that store addsrv will use; if they differ, those of store addsrv apply. Then
start a load balancer with an empty directory, this server, and more servers with empty
directories. Writes are accepted once there are two servers. Items keep their expiry times.

For a sharded cluster, pass --data once per shard. This creates the first server of each shard,
on consecutive ports. The backup may come from any number of shards.

Examples:
  store restore ./backup-2026-01-31 --data ./restored/srv-7001
  store restore ./backup-2026-01-31 --data ./restored/srv-7001 --data ./restored/srv-7002`,
    )
    .action((path: string, flags: AddressFlags & { data: readonly string[] }) => {
      const { cip, cport, sip, sport } = flags
      return restoreFrom(path, flags.data, {
        cport,
        sport,
        cip: advertised('cip', cip, flags.advertiseCip),
        sip: advertised('sip', sip, flags.advertiseSip),
      }).catch((error) => {
        throw flags.data.reduce((known, directory) => explainData(directory, known), error)
      })
    })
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
  const { clusterId, servers, from, part, index, timeMs } = restored
  const asOf = `as of entry ${index} of cluster ${from}, ${new Date(timeMs).toISOString()}`
  const starts = homes.map(({ directory, address: { cport, sport } }) => {
    const data = quoted(resolve(directory))
    return `  ${commandLineOf('store')} addsrv --data ${data} --cport ${cport} --sport ${sport}`
  })
  const [first] = servers
  const lines =
    servers.length === 1
      ? [
          `server ${first?.serverId} of the new cluster ${clusterId}: ${first?.itemCount} items, ${asOf}`,
          '',
          'Start a load balancer with fresh data, then this server with:',
          ...starts,
          'and others with empty directories: writes are accepted once there are two servers.',
        ]
      : [
          `the new cluster ${clusterId} has ${servers.length} shards, ${asOf}`,
          ...servers.map(({ serverId, itemCount }, shard) => {
            return `shard ${shard}: server ${serverId}, ${itemCount} items`
          }),
          '',
          'Start a load balancer with fresh data, then all of these servers:',
          ...starts,
          'and others with empty directories: writes are accepted once each shard has two servers.',
        ]
  if (part) {
    const { index, count } = part
    lines.unshift(
      `The file contains only shard ${index} of ${count}; store backup includes all shards.`,
    )
  }
  process.stdout.write(`${lines.join('\n')}\n`)
}

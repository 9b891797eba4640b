/** `store restore`: creates servers' data directories from a backup, and says what to do next. */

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
    .description('make a backup the data of the first server of a new cluster')
    .requiredOption(
      '--data <dir>',
      "the server's data directory: empty, or not there yet; given again, each is a shard's",
      (directory: string, before: readonly string[] = []) => [...before, directory],
    )
    .addHelpText(
      'after',
      `
Name the addresses that store addsrv will be given; where they differ, those count.
Then start a load balancer with fresh data, this server, and others with empty directories.
The cluster takes writes when it has two. Items whose time has come meanwhile expire then.

For a cluster of several shards give --data once for each: that makes the first server of each,
at ports that follow each other. The backup may be of any number of shards.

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
 * @param directories One for each shard that the new cluster gets.
 * @param address The first server's; the ports of the others follow.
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
          'and others with empty directories: writes are taken once there are two servers.',
        ]
      : [
          `the new cluster ${clusterId} has ${servers.length} shards, ${asOf}`,
          ...servers.map(({ serverId, itemCount }, shard) => {
            return `shard ${shard}: server ${serverId}, ${itemCount} items`
          }),
          '',
          'Start a load balancer with fresh data, then all of these servers:',
          ...starts,
          'and others with empty directories: writes are taken once each shard has two servers.',
        ]
  if (part) {
    const { index, count } = part
    lines.unshift(
      `The file has only the keys of shard ${index} of ${count}: store backup takes all.`,
    )
  }
  process.stdout.write(`${lines.join('\n')}\n`)
}

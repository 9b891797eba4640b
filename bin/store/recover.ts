/** `store recover`: explains what a recovery without a quorum means, and does it with `--force`. */
import type { Command } from 'commander'
import type { Cluster } from '../../src/admin/cluster.ts'
import { findLostShard } from '../../src/admin/lost-shard.ts'
import type { Logger } from '../../src/io/logger.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { recover } from '../../src/server/offline/recover.ts'
import { recoverLost } from '../../src/server/offline/recover-lost.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { io } from '../lib/io.ts'
import { createLogger, throwOf } from '../lib/service.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('recover'))
    .description('when a majority of the disks is lost for good: let one survivor go on alone')
    .requiredOption('--data <dir>', "the survivor's data directory; the server must not run")
    .option(
      '--lost <shard>',
      'no server of this shard is left: ask the cluster, and begin it anew in an empty --data',
    )
    .option('--force', 'do it; without, it only says what would be lost')
    .addHelpText(
      'after',
      `
Examples:
  store recover --data ./data/srv-7001 --force
  store recover --lost 1 --data ./data/srv-7004 --force`,
    )
    .action(async (flags: ClusterFlags & { data: string; lost?: string; force?: boolean }) => {
      const { data, lost, force = false } = flags
      const recovering =
        lost === undefined
          ? recoverServer(await createLogger('recover'), data, force)
          : recoverShard(await clusterOf(io, flags), lost, data, force)
      return recovering.catch(throwOf(data))
    })
}

/** Those that the server is started with take their place. */
const FIRST_ADDRESS = { cip: '127.0.0.1', cport: 7001, sip: '127.0.0.1', sport: 6001 }

async function recoverServer(log: Logger, directory: string, isForced: boolean): Promise<void> {
  const recovery = await recover(io, log, directory, isForced)
  const { serverId, clusterId, newClusterId, shard, commitIndex } = recovery
  const { lastTerm, lastIndex, lastTimeMs } = recovery
  const writtenAt = new Date(lastTimeMs).toISOString()
  const upTo = `entry ${lastIndex} of term ${lastTerm}, written ${writtenAt}`
  const lines = [
    `server ${serverId} of ${shard ? `shard ${shard.index}, ` : ''}cluster ${clusterId}: its log ends at ${upTo}`,
    '',
    'What a recovery means:',
    `  - Writes that others acknowledged after ${upTo} are lost.`,
    `  - Entries after ${commitIndex} may never have been acknowledged; they count from now on.`,
    `  - The ${shard ? 'shard' : 'cluster'} goes on as ${newClusterId}, with this server alone. Keep other members of`,
    `    ${clusterId} from starting until their data directories are moved away: they end when a`,
    '    load balancer that knows of the recovery tells them so; without one, two of three go on.',
    ...(shard
      ? [
          '  - Other shards keep their keys. This one answers once all of them have said which those are.',
        ]
      : []),
    '',
  ]
  if (!isForced) {
    process.stdout.write(`${lines.join('\n')}\n`)
    throw new Error(
      'nothing was changed; choose the survivor with the highest term, then the highest entry, and add --force to do it',
    )
  }
  lines.push(
    `Done. Start this server with the same --data, then another one with an empty directory:`,
    'writes are taken again once there are two. What was there before stays beside it.',
  )
  process.stdout.write(`${lines.join('\n')}\n`)
}

/** `--lost`: begins a shard anew, without items. */
async function recoverShard(
  cluster: Cluster,
  name: string,
  directory: string,
  isForced: boolean,
): Promise<void> {
  const lost = await findLostShard(cluster, name)
  const { group, isSingle } = lost
  const lines = [
    printableMessage(`shard ${name}, ${group}: no server with its data answers`),
    '',
    'What it means to give it up:',
    '  - All of its items are lost. Other shards keep theirs.',
    '  - Keep its servers from starting until their data directories are moved away.',
    '',
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
  if (!isForced) throw new Error('nothing was changed; add --force to do it')
  await recoverLost(cluster.io, lost, { directory, address: FIRST_ADDRESS })
  const more = isSingle ? '' : ', then others with empty directories'
  process.stdout.write(
    `Done. Start a server with the same --data${more}.\nSettings of store config have to be given again.\n`,
  )
}

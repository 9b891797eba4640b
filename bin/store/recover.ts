/**
 * `raftcached recover`: explains the effects of recovering from quorum loss; `--force` performs it.
 */

import type { Command } from 'commander'
import type { ClusterAccess } from '../../src/admin/cluster.ts'
import { findLostShard } from '../../src/admin/lost-shard.ts'
import type { Logger } from '../../src/io/logger.ts'
import {
  type Advice,
  advise,
  renderAdvice,
  type ServerKind,
  subcommand,
} from '../../src/options/advice.ts'
import { parseDirectory } from '../../src/options/values.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { counted } from '../../src/protocol/words.ts'
import { FIRST_ADDRESS, recover } from '../../src/server/offline/recover.ts'
import { recoverLost } from '../../src/server/offline/recover-lost.ts'
import type { Losses } from '../../src/server/offline/salvage.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { io } from '../lib/io.ts'
import { keepOwner } from '../lib/keep-owner.ts'
import { loadLogger, throwOf } from '../lib/service.ts'

const DONE =
  'Done. The previous data is kept beside the new data. Start this server with the same --data.'
const AFTER_START: Advice = {
  token: advise`It accepts writes at once: add machines with ${subcommand('invite')} and ${subcommand('join')}.\nIf the servers have a list of peers instead, empty servers join by themselves.`,
  dedicated: 'Writes are accepted once a second server has started with an empty directory.',
  otherwise:
    'It accepts writes at once, unless it has a load balancer: then it needs a second server.',
}
const OLD_MEMBERS: Advice = {
  token:
    'This server stops them, but stops itself instead if two or more of them form a majority now.',
  otherwise:
    'Unless a load balancer knows of the recovery, a majority of them would keep running the old cluster.',
}

interface RecoverFlags extends ClusterFlags {
  readonly data: string
  readonly lost?: string
  readonly force?: boolean
  readonly acceptOutdated?: boolean
}

export function register(program: Command): void {
  addClusterFlags(program.command('recover'))
    .description('recover from the permanent loss of a quorum, or from damage to the only server')
    .requiredOption(
      '--data <dir>',
      "the survivor's data directory; stop the server first",
      parseDirectory,
    )
    .option(
      '--lost <shard>',
      'recreate this shard without its items in an empty --data, if all of its servers are lost',
    )
    .option('--force', 'perform the recovery; otherwise only print what would be lost')
    .option(
      '--accept-outdated',
      'recover even a server that has left its cluster, or was superseded',
    )
    .addHelpText(
      'after',
      `
First run raftcached status on another machine. If that shows a leader, this machine is only cut off:
repair the network instead.

Examples:
  raftcached recover --data ./data/srv-7001 --force
  raftcached recover --lost 1 --data ./data/srv-7004 --force`,
    )
    .action(async (flags: RecoverFlags) => {
      const { data, lost, force = false } = flags
      const recovering =
        lost === undefined
          ? recoverServer(await loadLogger('recover'), flags)
          : recoverShard(await clusterOf(io, flags), lost, data, force)
      return recovering.catch(throwOf(data))
    })
}

async function recoverServer(log: Logger, flags: RecoverFlags): Promise<void> {
  const { data: directory, force: isForced = false, acceptOutdated } = flags
  const recovery = await recover(io, log, directory, isForced, acceptOutdated)
  if (isForced) keepOwner(directory)
  if (recovery.losses) return printSalvage(recovery.losses, recovery.kind, directory, isForced)
  const { serverId, clusterId, newClusterId, shard, commitIndex } = recovery
  const { lastTerm, lastIndex, lastTimeMs } = recovery
  const writtenAt = new Date(lastTimeMs).toISOString()
  const upTo = `entry ${lastIndex} of term ${lastTerm}, written ${writtenAt}`
  const lines = [
    `server ${serverId} of ${shard ? `shard ${shard.index}, ` : ''}cluster ${clusterId}: its log ends at ${upTo}`,
    '',
    'Effects of recovery:',
    `  - Writes that other servers acknowledged after ${upTo} are lost.`,
    ...(recovery.cutCount > 0
      ? [
          `  - Its log is damaged, so its own last ${recovery.cutCount} entries are lost too: old values and deleted keys may return.`,
        ]
      : []),
    `  - Entries after ${commitIndex} may never have been acknowledged; they become committed.`,
    ...(recovery.emptiesCache
      ? ['  - The cache is emptied, because it may be outdated. Kept keys stay.']
      : []),
    `  - The ${shard ? 'shard' : 'cluster'} continues as ${newClusterId}, with only this server. Do not start other members of`,
    `    ${clusterId} until their data directories are moved away.`,
    `    ${renderAdvice(OLD_MEMBERS, recovery.kind)}`,
    ...(shard
      ? [
          '  - Other shards keep their keys. This shard serves requests once all have reported their ranges.',
        ]
      : []),
    '',
  ]
  if (!isForced) {
    process.stdout.write(`${lines.join('\n')}\n`)
    throw new Error(
      'nothing was changed; run raftcached status on another machine, and only if no machine has a leader, choose the survivor with the highest term, then the highest entry, and add --force to do it',
    )
  }
  lines.push(DONE, renderAdvice(AFTER_START, recovery.kind))
  process.stdout.write(`${lines.join('\n')}\n`)
}

function printSalvage(
  losses: Losses,
  kind: ServerKind,
  directory: string,
  isForced: boolean,
): void {
  const { savedCount, itemCount, entryCount, afterMs, droppedCount, hasLostSettings } = losses
  const effects = [
    `Saved: ${counted(savedCount, 'item')}.`,
    itemCount === null &&
      'Lost: all items of the snapshot, which cannot be verified, unless the log writes them again.',
    itemCount &&
      `Lost: ${counted(itemCount, 'item')} in damaged parts of the snapshot, unless the log writes them again.`,
    entryCount !== 0 &&
      `Lost: the writes in ${entryCount ?? 'all'} of the log's entries, from after ${new Date(afterMs).toISOString()}. OLD VALUES AND DELETED KEYS MAY RETURN, so a logout may be undone. To rule that out, run raftcached client flush --all after the start.`,
    droppedCount && `Dropped: ${counted(droppedCount, 'item')} that may be outdated.`,
    hasLostSettings && 'Lost: the settings. Apply those of raftcached config again.',
  ]
  const lines = effects.filter(Boolean).map((effect) => `  - ${effect}\n`)
  process.stdout.write(
    `${printableMessage(directory)} is damaged.\n\nEffects of recovery:\n${lines.join('')}\n`,
  )
  if (!isForced)
    throw new Error(
      'nothing was changed; put a good copy of the damaged file back, or add --force to do it',
    )
  process.stdout.write(`${DONE}\n${renderAdvice(AFTER_START, kind)}\n`)
}

/** `--lost`: recreates a shard without its items. */
async function recoverShard(
  cluster: ClusterAccess,
  name: string,
  directory: string,
  isForced: boolean,
): Promise<void> {
  const lost = await findLostShard(cluster, name)
  const { group, isSingle } = lost
  const lines = [
    printableMessage(`shard ${name}, ${group}: no server with its data answers`),
    '',
    'Effects of recreating the shard:',
    '  - All of its items are lost. Other shards keep theirs.',
    '  - Do not start its old servers until their data directories are moved away.',
    '',
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
  if (!isForced) throw new Error('nothing was changed; add --force to do it')
  await recoverLost(cluster.io, lost, { directory, address: FIRST_ADDRESS })
  keepOwner(directory)
  const more = isSingle ? '' : ', then others with empty directories'
  const settings = lost.settings
    ? 'The shard has the settings of the other shards.'
    : 'No server has reported its settings: apply those of raftcached config again, before any flush.'
  process.stdout.write(`Done. Start a server with the same --data${more}.\n${settings}\n`)
}

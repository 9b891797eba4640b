/** Declares `raftcached up`, which runs a local cluster. */
import type { Command } from 'commander'
import type { UpOptions } from '../../../src/options/table.ts'
import { smallItemsWarning } from '../../../src/server/limits/small-items.ts'
import { warnAbout } from '../../lib/cluster-flags.ts'
import { programPath } from '../../lib/command-line.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { environmentWarnings } from '../../lib/environment-warnings.ts'
import { io } from '../../lib/io.ts'
import { cgroupWarning, defaultMemoryLimit } from '../../lib/memory-limit.ts'
import { runService, throwOf } from '../../lib/service.ts'
import { addServiceOptions } from '../../lib/service-manager.ts'
import { up } from './cluster.ts'
import { chooseServers } from './server-ports.ts'

export function register(program: Command): void {
  addServiceOptions(program.command('up'), 'up')
    .description('run a local cluster in the foreground: a load balancer and servers')
    .hook('preAction', (command) => {
      const { replicas, copies } = command.opts()
      command.setOptionValue('copies', replicas ?? copies)
    })
    .addHelpText(
      'after',
      `
Without --servers, the further servers of an earlier run start too. A server that was removed
joins again, unless you delete its directory.

Each shard owns part of the keys, and has its own leader and servers. Any server accepts any
request. \`raftcached shards N\` changes the number of shards later.

With -k, each key is stored on that many servers. A shard stays available if fewer than half of
them fail at once, or if they fail one by one, 30 s apart, until two are left. After more
failures it rejects requests until enough servers return; no data is lost.

Examples:
  raftcached up --servers 5 --data /var/lib/raftcached
  raftcached up --servers 6 --shards 2
  raftcached up -n 7 -k 3`,
    )
    .action((given: UpOptions, command: Command) =>
      runService('raftcached up', async () => {
        for (const warning of environmentWarnings('up')) printWarning(warning)
        const isGiven = (flag: string) => command.getOptionValueSource(flag) !== 'default'
        const flags = { ...given, ...(await chooseServers(io.disk, given, isGiven)) }
        const memoryLimit = flags.memoryLimit ?? defaultMemoryLimit(flags.servers)
        const limitBytes = memoryLimit || Number.POSITIVE_INFINITY
        for (const warning of [
          cgroupWarning('--memory-limit', { ...flags, memoryLimit: limitBytes }, flags.servers),
          smallItemsWarning('--memory-limit', flags.memoryLimit ?? 0),
        ])
          if (warning) process.stderr.write(`raftcached up: ${warning}\n`)
        warnAbout(flags.authFile)
        warnAbout(flags.clusterKey, 'keys')
        warnAbout(flags.tlsKey, 'key')
        return up(io, programPath(), { ...flags, memoryLimit }).catch(throwOf(flags.data))
      }),
    )
}

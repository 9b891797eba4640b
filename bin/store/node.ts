/** `raftcached node`: runs a load balancer and a server, with a JSON API. */
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { EventLog } from '../../src/http/events.ts'
import { nodePlanOf } from '../../src/http/node-api/ports.ts'
import { StoreNode } from '../../src/http/node-api/process.ts'
import { addressText } from '../../src/io/io.ts'
import { CONNECTIONS_MAX } from '../../src/options/defaults.ts'
import type { FlagsOf } from '../../src/options/table.ts'
import { slabBytes } from '../../src/server/keystore/slabs.ts'
import { moveCommandFor } from '../lib/command-line.ts'
import { watchKeys } from '../lib/credentials/security.ts'
import { VERSION } from '../lib/environment.ts'
import { environmentWarnings } from '../lib/environment-warnings.ts'
import { io, limitHeap } from '../lib/io.ts'
import { defaultMemoryLimit } from '../lib/memory-limit.ts'
import { readPageFiles } from '../lib/page-files.ts'
import {
  connectionsFor,
  failWith,
  loadLogger,
  runService,
  runUntilStopped,
} from '../lib/service.ts'
import { addServiceOptions } from '../lib/service-manager.ts'

export function register(program: Command): void {
  addServiceOptions(program.command('node'), 'node')
    .description('run a node of a sharded store with a JSON API, in the foreground')
    .addHelpText(
      'after',
      `
No other process is needed: the first three nodes in the view each run a load balancer. A node's
other ports derive from its HTTP port. With 8080, memcached clients use 7080, peers use 6080, and
the load balancer uses 5080 and 4080.

Examples:
  raftcached node --socket-address 10.10.0.2:8080 --view 10.10.0.2:8080,10.10.0.3:8080 --shard-count 1
  SOCKET_ADDRESS=10.10.0.2:8080 VIEW=10.10.0.2:8080,10.10.0.3:8080 SHARD_COUNT=1 raftcached node`,
    )
    .action((flags: FlagsOf<'node'>) =>
      runService('raftcached node', async () => {
        const plan = nodePlanOf(flags.socketAddress, flags.view, flags.shards)
        const address = addressText(flags.socketAddress)
        const name = `node-${address.replace(/[^\w.-]+/g, '-')}`
        const directory = resolve(flags.data ?? `./data/${name}`)
        const logger = new EventLog(await loadLogger(name), io.clock)
        for (const warning of environmentWarnings('node')) logger.warn({}, warning)
        const connections = await connectionsFor('node', logger, {
          maxConnections: CONNECTIONS_MAX,
        })
        const keys = await watchKeys(io, logger, flags)
        limitHeap(slabBytes)
        await runUntilStopped(directory, () =>
          StoreNode.start({
            io,
            logger,
            keys,
            plan,
            directory,
            shardCount: flags.shards,
            ...connections,
            version: VERSION,
            pageFiles: readPageFiles(),
            moveCommandFor,
            memoryLimitBytes: defaultMemoryLimit(1),
            onFailure: failWith(logger, directory),
          }),
        )
        logger.info({ directory }, `node for HTTP at ${address}`)
      }),
    )
}

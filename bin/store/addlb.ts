/** `raftcached addlb`: runs a load balancer. */

import type { Command } from 'commander'
import { withBalancerHttp } from '../../src/http/app.ts'
import { addressText } from '../../src/io/io.ts'
import { Balancer } from '../../src/lb/lb.ts'
import type { FlagsOf } from '../../src/options/table.ts'
import { watchKeys, watchTls } from '../lib/credentials/security.ts'
import { isUnit } from '../lib/environment-warnings.ts'
import { io } from '../lib/io.ts'
import { readPageFiles } from '../lib/page-files.ts'
import { withProxy } from '../lib/proxy-process.ts'
import {
  connectionsFor,
  failWith,
  prepareService,
  runService,
  runUntilStopped,
} from '../lib/service.ts'
import { addServiceOptions } from '../lib/service-manager.ts'

export function register(program: Command): void {
  addServiceOptions(program.command('addlb'), 'addlb')
    .description(
      'run a load balancer in the foreground; it provides discovery, and with --proxy serves requests',
    )
    .addHelpText('after', '\nExample:\n  raftcached addlb --cip 0.0.0.0 --sip 0.0.0.0')
    .action((flags: FlagsOf<'addlb'>) =>
      runService('raftcached addlb', async () => {
        const { logger, directory, client, settingWarnings } = await prepareService(
          'addlb',
          `lb-${flags.cport}`,
          flags,
        )
        const { connectionsMax, httpConnectionsMax } = await connectionsFor('addlb', logger, flags)
        const keys = await watchKeys(io, logger, flags)
        const { tls, io: clientIo } = await watchTls(io, logger, flags)
        const http = {
          logger,
          tls,
          client,
          io: clientIo,
          events: logger,
          flags,
          httpConnectionsMax,
          pageFiles: readPageFiles(),
        }
        const server = { host: flags.sip, port: flags.sport }
        const { discover, shards, singleCopy: isSingle = false, unusedDataPorts } = flags
        await runUntilStopped(directory, async () => {
          const balancer = await Balancer.start({
            io,
            logger,
            tls,
            client,
            directory,
            keys,
            connectionsMax,
            onFailure: failWith(logger, directory),
            server,
            discover,
            isSingle,
            unusedDataPorts,
            settingWarnings,
            isUnit: isUnit(),
            ...(shards === undefined ? {} : { shards }),
          })
          return withProxy(await withBalancerHttp(balancer, http), logger, flags)
        })
        logger.info(
          { directory },
          `load balancer for clients at ${addressText(client)}, for servers at ${addressText(server)}`,
        )
      }),
    )
}

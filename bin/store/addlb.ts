/** `store addlb`: its flags, help and action. */

import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { type HttpFlags, withBalancerHttp } from '../../src/http/app.ts'
import { EventLog } from '../../src/http/events.ts'
import { addressText } from '../../src/io/io.ts'
import { DISCOVER_POLICIES, type DiscoverPolicy } from '../../src/lb/coordinator.ts'
import { BALANCER_CONNECTIONS_MAX, Balancer } from '../../src/lb/lb.ts'
import { addGuardFlags, watchKeys, watchTls } from '../lib/credentials/security.ts'
import { parseCount, parseHost, parsePort, parseShards } from '../lib/flags.ts'
import { io } from '../lib/io.ts'
import { readPageFiles } from '../lib/page-files.ts'
import {
  connectionsFor,
  createLogger,
  failWith,
  runService,
  runUntilStopped,
} from '../lib/service.ts'
import { addHttpFlags, type BalancerFlags } from '../lib/service-flags.ts'

interface AddlbFlags extends BalancerFlags, HttpFlags {
  readonly discover: DiscoverPolicy
  readonly maxConnections: number
  readonly unusedDataPorts?: readonly number[]
  readonly shards?: number
  readonly singleCopy?: boolean
}

export function register(program: Command): void {
  addHttpFlags(addGuardFlags(program.command('addlb')), '8000')
    .description('start a load balancer, in the foreground')
    .option('--cip <host>', 'address for clients (TCP)', parseHost, '127.0.0.1')
    .option('--cport <port>', 'port for clients (TCP)', parsePort, 5002)
    .option('--sip <host>', 'address for servers (UDP)', parseHost, '127.0.0.1')
    .option('--sport <port>', 'port for servers (UDP)', parsePort, 5001)
    .option('--data <dir>', 'directory for its data (default: ./data/lb-<cport>)')
    .option('--shards <count>', 'how many shards a new cluster gets (default: 1)', parseShards)
    .option('--single-copy', 'a new cluster has each key on one server only: no failover')
    .addOption(
      new Option('--discover <policy>', 'which servers get-servers names')
        .choices(DISCOVER_POLICIES)
        .default('leader'),
    )
    .option(
      '--max-connections <count>',
      'of clients, at the same time',
      parseCount,
      BALANCER_CONNECTIONS_MAX,
    )
    .addOption(
      new Option('--unused-data-ports <ports>', 'set by store up')
        .argParser((ports) => ports.split(',').map((port) => parsePort(port)))
        .hideHelp(),
    )
    .addHelpText('after', '\nExample:\n  store addlb --cip 0.0.0.0 --sip 0.0.0.0')
    .action((flags: AddlbFlags) =>
      runService('store addlb', async () => {
        const { cip, cport, sip, sport } = flags
        const directory = resolve(flags.data ?? `./data/lb-${cport}`)
        const logger = new EventLog(await createLogger(`lb-${cport}`), io.clock)
        const { connectionsMax, httpConnectionsMax } = await connectionsFor(logger, flags)
        const client = { host: cip, port: cport }
        const keys = await watchKeys(io, logger, flags)
        const secured = await watchTls(io, logger, flags)
        const start = () =>
          Balancer.start({
            keys,
            tls: secured.tls,
            io,
            logger,
            client,
            server: { host: sip, port: sport },
            directory,
            discover: flags.discover,
            ...(flags.shards === undefined ? {} : { shards: flags.shards }),
            isSingle: flags.singleCopy ?? false,
            unusedDataPorts: flags.unusedDataPorts,
            connectionsMax,
            onFailure: failWith(logger, directory),
          })
        const parts = {
          ...secured,
          logger,
          events: logger,
          client,
          flags,
          httpConnectionsMax,
          pageFiles: readPageFiles(),
        }
        await runUntilStopped(directory, async () => withBalancerHttp(await start(), parts))
        logger.info(
          { directory },
          `load balancer for clients at ${addressText({ host: cip, port: cport })}, for servers at ${addressText({ host: sip, port: sport })}`,
        )
      }),
    )
}

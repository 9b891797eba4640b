import { type Command, Option } from 'commander'
import { withBalancerHttp } from '../../src/http/app.ts'
import { addressText } from '../../src/io/io.ts'
import { Balancer } from '../../src/lb/lb.ts'
import {
  BALANCER_CONNECTIONS_MAX,
  DISCOVER_POLICIES,
  type DiscoverPolicy,
} from '../../src/options/defaults.ts'
import {
  parseCount,
  parseDirectory,
  parseHost,
  parseHttpPort,
  parsePort,
  parseShards,
} from '../../src/options/values.ts'
import { addSecurityFlags } from '../lib/credentials/security.ts'
import { withProxy } from '../lib/proxy-process.ts'
import { prepareService, runService, runUntilStopped, type ServiceFlags } from '../lib/service.ts'
import { addHttpFlags } from '../lib/service-flags.ts'
import { addSysexitsFlag } from '../lib/service-manager.ts'

interface AddlbFlags extends ServiceFlags {
  readonly discover: DiscoverPolicy
  readonly unusedDataPorts?: readonly number[]
  readonly shards?: number
  readonly singleCopy?: boolean
  readonly proxy?: number
}

export function register(program: Command): void {
  addHttpFlags(addSecurityFlags(addSysexitsFlag(program.command('addlb'))), '8000')
    .description(
      'run a load balancer in the foreground; it provides discovery, and with --proxy relays requests',
    )
    .option('--cip <host>', 'address for clients (TCP)', parseHost, '127.0.0.1')
    .option('--cport <port>', 'port for clients (TCP)', parsePort, 5002)
    .option('--sip <host>', 'address for servers (UDP)', parseHost, '127.0.0.1')
    .option('--sport <port>', 'port for servers (UDP)', parsePort, 5001)
    .option('--data <dir>', 'data directory (default: ./data/lb-<cport>)', parseDirectory)
    .option('--shards <count>', 'number of shards in a new cluster (default: 1)', parseShards)
    .option(
      '--proxy <port>',
      'also run raftcached proxy on this port, in a child process; 0 for none',
      parseHttpPort,
    )
    .option('--single-copy', 'create the cluster with a replication factor of 1: no failover')
    .addOption(
      new Option('--discover <policy>', 'which servers get-servers returns to clients')
        .choices(DISCOVER_POLICIES)
        .default('leader'),
    )
    .option(
      '--max-connections <count>',
      'maximum number of client connections',
      parseCount,
      BALANCER_CONNECTIONS_MAX,
    )
    .addOption(
      new Option('--unused-data-ports <ports>', 'set by raftcached up')
        .argParser((ports) => ports.split(',').map((port) => parsePort(port)))
        .hideHelp(),
    )
    .addHelpText('after', '\nExample:\n  raftcached addlb --cip 0.0.0.0 --sip 0.0.0.0')
    .action((flags: AddlbFlags) =>
      runService('raftcached addlb', async () => {
        const { options, http } = await prepareService(`lb-${flags.cport}`, flags)
        const { logger, directory, client } = options
        const server = { host: flags.sip, port: flags.sport }
        const { discover, shards, singleCopy: isSingle = false, unusedDataPorts } = flags
        await runUntilStopped(directory, async () => {
          const balancer = await Balancer.start({
            ...options,
            server,
            discover,
            isSingle,
            unusedDataPorts,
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

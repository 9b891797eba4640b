import type { Command } from 'commander'
import { withHttp } from '../../src/http/app.ts'
import { addressText } from '../../src/io/io.ts'
import { SCRUB_INTERVAL_MS, SEGMENT_BYTES } from '../../src/options/defaults.ts'
import {
  parseCapacity,
  parseCount,
  parseDirectory,
  parseEvictAfter,
  parseSegmentBytes,
  parseVoters,
  parseZone,
} from '../../src/options/values.ts'
import { slabBytes } from '../../src/server/keystore/slabs.ts'
import { Server } from '../../src/server/server.ts'
import { addBalancersFlags, type BalancersFlags, balancersOf } from '../lib/cluster-flags.ts'
import { moveCommandFor } from '../lib/command-line.ts'
import { addSecurityFlags, watchUsers } from '../lib/credentials/security.ts'
import { VERSION } from '../lib/environment.ts'
import { io, limitHeap } from '../lib/io.ts'
import { cgroupWarning, defaultMemoryLimit } from '../lib/memory-limit.ts'
import { reportOpenPorts } from '../lib/reachability.ts'
import {
  advertised,
  prepareService,
  runService,
  runUntilStopped,
  type ServiceFlags,
} from '../lib/service.ts'
import {
  type AddressFlags,
  addAddressFlags,
  addClientsFlags,
  addHttpFlags,
  type ClientsFlags,
} from '../lib/service-flags.ts'
import { addSysexitsFlag } from '../lib/service-manager.ts'

interface ServerFlags extends ServiceFlags, AddressFlags, BalancersFlags, ClientsFlags {
  readonly zone?: string
  readonly requestTimeout: number
  readonly evictAfter: number
  readonly maxVoters: number
  readonly segmentBytes: number
  readonly scrubInterval: number
  readonly memoryLimit?: number
  readonly diskReserve?: number
}

export function register(program: Command): void {
  const command = addBalancersFlags(
    addSecurityFlags(addSysexitsFlag(program.command('addsrv'))),
    5001,
    'servers',
  )
  addClientsFlags(command, 'also accept clients on this Unix socket')
  addAddressFlags(addHttpFlags(command, '--cport plus 1000'))
    .description('run a server in the foreground')
    .option('--data <dir>', 'data directory (default: ./data/srv-<cport>)', parseDirectory)
    .option(
      '--zone <name>',
      "failure domain, such as a rack; each shard's servers are spread across zones (default: the host)",
      parseZone,
    )
    .option('--request-timeout <ms>', 'how long a request waits for a leader', parseCount, 2_000)
    .option(
      '--evict-after <ms>',
      'replace a server that has been unreachable for this long',
      parseEvictAfter,
      30_000,
    )
    .option(
      '--max-voters <count>',
      'maximum number of voters, an odd number; additional servers are standbys',
      parseVoters,
      5,
    )
    .option(
      '--segment-bytes <bytes>',
      'maximum size of a log segment',
      parseSegmentBytes,
      SEGMENT_BYTES,
    )
    .option(
      '--scrub-interval <ms>',
      'interval between background scrubs, which verify checksums and repair corrupt files',
      parseCount,
      SCRUB_INTERVAL_MS,
    )
    .option(
      '--memory-limit <size>',
      'memory limit for items, such as 512m or 2g; 0 for no limit (default: half of the memory; under a third in a container)',
      parseCapacity,
    )
    .option(
      '--disk-reserve <size>',
      'reject writes that would leave less free disk space; 0 for no reserve (default: 256m, less on a small disk)',
      parseCapacity,
    )
    .addHelpText(
      'after',
      '\nExample:\n  raftcached addsrv --cport 7002 --sport 6002 --lb lb1.example:5001,lb2.example:5001',
    )
    .action((flags: ServerFlags) =>
      runService('raftcached addsrv', async () => {
        const { cip, sip, authFile, socket, socketMode } = flags
        const { options, http } = await prepareService(`srv-${flags.cport}`, flags)
        const { logger, directory, client } = options
        const peer = { host: sip, port: flags.sport }
        const users = authFile === undefined ? undefined : await watchUsers(io, logger, authFile)
        const memoryBytes = (flags.memoryLimit ?? defaultMemoryLimit(1)) || Number.POSITIVE_INFINITY
        const { clientMemory: clientMemoryBytes } = flags
        const warning = cgroupWarning('--memory-limit', { ...flags, memoryLimit: memoryBytes })
        if (warning) logger.warn({}, warning)
        const stop = () => process.kill(process.pid, 'SIGTERM')
        limitHeap(slabBytes)
        const { server, httpPort = 0 } = await runUntilStopped(directory, async () => {
          const server = await Server.start({
            ...options,
            version: VERSION,
            moveCommand: moveCommandFor(directory),
            ...(socket === undefined ? {} : { socket: { path: socket, mode: socketMode } }),
            peer,
            advertiseCip: advertised('cip', cip, flags.advertiseCip),
            advertiseSip: advertised('sip', sip, flags.advertiseSip),
            ...(flags.zone === undefined ? {} : { zone: flags.zone }),
            balancers: balancersOf(flags),
            requestTimeoutMs: flags.requestTimeout,
            membership: { evictAfterMs: flags.evictAfter, votersMax: flags.maxVoters },
            segmentBytes: flags.segmentBytes,
            scrubIntervalMs: flags.scrubInterval,
            limits: {
              memoryBytes,
              diskReserveBytes: flags.diskReserve ?? null,
            },
            idleTimeoutMs: flags.idleTimeout * 1000,
            clientMemoryBytes,
            users,
            allowAnonymous: flags.allowAnonymous,
            closesWhenIsolated: flags.closeWhenIsolated,
            ...(flags.enableShutdown ? { onShutdown: stop } : {}),
            onLeave: () => {
              logger.info(
                { directory },
                'removed from the cluster: stopping; this server rejoins if it is restarted',
              )
              stop()
            },
          })
          return withHttp(server, { ...http, clientMemoryBytes })
        })
        await reportOpenPorts(server, logger, [client, { host: cip, port: httpPort }])
        logger.info(
          { directory },
          `server ${server.id} for clients at ${addressText(client)}${socket === undefined ? '' : ` and ${socket}`}, for peers at ${addressText(peer)}`,
        )
      }),
    )
}

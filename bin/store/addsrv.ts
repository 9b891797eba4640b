/** `store addsrv`: its flags, help and action. */

import { resolve } from 'node:path'
import type { Command } from 'commander'
import { type HttpFlags, withHttp } from '../../src/http/app.ts'
import { EventLog } from '../../src/http/events.ts'
import { addressText } from '../../src/io/io.ts'
import { SEGMENT_BYTES } from '../../src/server/log/log-store.ts'
import { Server } from '../../src/server/server.ts'
import { SCRUB_INTERVAL_MS } from '../../src/server/snapshots/scrub.ts'
import { moveCommandFor } from '../lib/command-line.ts'
import { addGuardFlags, watchKeys, watchTls, watchUsers } from '../lib/credentials/security.ts'
import { VERSION } from '../lib/environment.ts'
import {
  addBalancersFlags,
  type BalancersFlags,
  balancersOf,
  parseCapacity,
  parseCount,
  parseEvictAfter,
  parseHost,
  parsePort,
  parseSegmentBytes,
  parseVoters,
  parseZone,
} from '../lib/flags.ts'
import { io } from '../lib/io.ts'
import { readPageFiles } from '../lib/page-files.ts'
import {
  advertised,
  connectionsFor,
  createLogger,
  defaultMemoryLimit,
  failWith,
  runService,
  runUntilStopped,
} from '../lib/service.ts'
import { addClientsFlags, addHttpFlags, type BalancerFlags } from '../lib/service-flags.ts'

interface ServerFlags extends BalancerFlags, BalancersFlags, HttpFlags {
  readonly advertiseCip?: string
  readonly advertiseSip?: string
  readonly zone?: string
  readonly requestTimeout: number
  readonly evictAfter: number
  readonly maxVoters: number
  readonly segmentBytes: number
  readonly scrubInterval: number
  readonly memoryLimit?: number
  readonly diskReserve?: number
  readonly maxConnections: number
  readonly idleTimeout: number
  readonly clientMemory?: number
  readonly socket?: string
  readonly socketMode: number
  readonly authFile?: string
  readonly allowAnonymous?: boolean
  readonly enableShutdown?: boolean
  readonly verbose?: boolean
}

export function register(program: Command): void {
  addHttpFlags(
    addClientsFlags(
      addBalancersFlags(addGuardFlags(program.command('addsrv')), 5001, 'servers'),
      'a Unix socket for clients, besides TCP',
    ),
    '--cport plus 1000',
  )
    .description('start a server, in the foreground')
    .option('--cip <host>', 'address for clients (TCP)', parseHost, '127.0.0.1')
    .option('--cport <port>', 'port for clients (TCP)', parsePort, 7001)
    .option('--sip <host>', 'address for peers (TCP and UDP)', parseHost, '127.0.0.1')
    .option('--sport <port>', 'port for peers (TCP and UDP)', parsePort, 6001)
    .option('--data <dir>', 'directory for its data (default: ./data/srv-<cport>)')
    .option(
      '--advertise-cip <host>',
      'what clients are told, where it differs from --cip',
      parseHost,
    )
    .option('--advertise-sip <host>', 'what peers are told, where it differs from --sip', parseHost)
    .option(
      '--zone <name>',
      'what fails together, such as a rack: servers of a shard are spread over zones (default: the host)',
      parseZone,
    )
    .option('--request-timeout <ms>', 'how long a request waits for a leader', parseCount, 2_000)
    .option(
      '--evict-after <ms>',
      'a server silent for so long is replaced',
      parseEvictAfter,
      30_000,
    )
    .option(
      '--max-voters <count>',
      'more servers than that stand by; an odd number',
      parseVoters,
      5,
    )
    .option('--segment-bytes <bytes>', 'of a file of the log', parseSegmentBytes, SEGMENT_BYTES)
    .option(
      '--scrub-interval <ms>',
      'so often what is on disk is read again, and mended where it rotted',
      parseCount,
      SCRUB_INTERVAL_MS,
    )
    .option(
      '--memory-limit <size>',
      'for items, like 512m or 2g; 0 for none (default: half of the memory)',
      parseCapacity,
    )
    .option(
      '--disk-reserve <size>',
      'writes are refused rather than less left free; 0 for none (default: 256m, on a small disk less)',
      parseCapacity,
    )
    .addHelpText(
      'after',
      '\nExample:\n  store addsrv --cport 7002 --sport 6002 --lb lb1.example:5001,lb2.example:5001',
    )
    .action((flags: ServerFlags) =>
      runService('store addsrv', async () => {
        const { cip, cport, sip, sport } = flags
        const directory = resolve(flags.data ?? `./data/srv-${cport}`)
        const logger = new EventLog(await createLogger(`srv-${cport}`, flags.verbose), io.clock)
        const { authFile, socket, socketMode } = flags
        const users = authFile === undefined ? undefined : await watchUsers(io, logger, authFile)
        const { connectionsMax, httpConnectionsMax } = await connectionsFor(logger, flags)
        const keys = await watchKeys(io, logger, flags)
        const secured = await watchTls(io, logger, flags)
        const stop = () => process.kill(process.pid, 'SIGTERM')
        const { server } = await runUntilStopped(directory, async () => {
          const server = await Server.start({
            io,
            logger,
            version: VERSION,
            directory,
            moveCommand: moveCommandFor(directory),
            client: { host: cip, port: cport },
            ...(socket === undefined ? {} : { socket: { path: socket, mode: socketMode } }),
            peer: { host: sip, port: sport },
            advertiseCip: advertised('cip', cip, flags.advertiseCip),
            advertiseSip: advertised('sip', sip, flags.advertiseSip),
            ...(flags.zone === undefined ? {} : { zone: flags.zone }),
            balancers: balancersOf(flags),
            requestTimeoutMs: flags.requestTimeout,
            membership: { evictAfterMs: flags.evictAfter, votersMax: flags.maxVoters },
            segmentBytes: flags.segmentBytes,
            scrubIntervalMs: flags.scrubInterval,
            limits: {
              memoryBytes: (flags.memoryLimit ?? defaultMemoryLimit(1)) || Number.POSITIVE_INFINITY,
              diskReserveBytes: flags.diskReserve ?? null,
            },
            connectionsMax,
            idleTimeoutMs: flags.idleTimeout * 1000,
            ...(flags.clientMemory === undefined ? {} : { clientMemoryBytes: flags.clientMemory }),
            ...{ users, allowAnonymous: flags.allowAnonymous, keys, tls: secured.tls },
            ...(flags.enableShutdown ? { onShutdown: stop } : {}),
            onLeave: () => {
              logger.info(
                { directory },
                'removed from the cluster: stopping; started again, it joins again',
              )
              stop()
            },
            onFailure: failWith(logger, directory),
          })
          return withHttp(server, {
            ...{ ...secured, logger, events: logger, client: { host: cip, port: cport }, flags },
            httpConnectionsMax,
            clientMemoryBytes: flags.clientMemory,
            pageFiles: readPageFiles(),
          })
        })
        logger.info(
          { directory },
          `server ${server.id} for clients at ${addressText({ host: cip, port: cport })}${socket === undefined ? '' : ` and ${socket}`}, for peers at ${addressText({ host: sip, port: sport })}`,
        )
      }),
    )
}

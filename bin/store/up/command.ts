import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import { warnAbout } from '../../lib/cluster-flags.ts'
import { addGuardFlags } from '../../lib/credentials/security.ts'
import {
  parseCapacity,
  parseCount,
  parseHost,
  parseHttpPort,
  parsePort,
  parseServers,
  parseShards,
} from '../../lib/flags.ts'
import { io } from '../../lib/io.ts'
import { defaultMemoryLimit, runService, throwOf } from '../../lib/service.ts'
import { addClientsFlags } from '../../lib/service-flags.ts'
import { up } from './cluster.ts'
import type { UpOptions } from './options.ts'

export function register(program: Command): void {
  addClientsFlags(
    addGuardFlags(program.command('up')),
    "the first server's Unix socket for clients; <path>.2 is the second's, and so on",
  )
    .description('run a local cluster in the foreground: a load balancer and servers')
    .option('-n, --servers <count>', 'how many servers, from 2 on', parseServers, 3)
    .option('--shards <count>', 'divide the keys into so many shards (default: 1)', parseShards)
    .option(
      '-k, --copies <count>',
      'how many servers have each key; makes as many shards as that gives',
      parseCount,
    )
    .option('--data <dir>', 'directory for all data', './data')
    .option(
      '--cip <host>',
      'address for clients; 0.0.0.0 lets other machines in',
      parseHost,
      '127.0.0.1',
    )
    .option(
      '--advertise-cip <host>',
      'what clients are told, where it differs from --cip',
      parseHost,
    )
    .option('--cport <port>', 'first server port for clients', parsePort, 7001)
    .option('--sport <port>', 'first server port for peers', parsePort, 6001)
    .option('--lbcport <port>', "load balancer's port for clients", parsePort, 5002)
    .option('--lbsport <port>', "load balancer's port for servers", parsePort, 5001)
    .option(
      '--hport <port>',
      'first server port for HTTP; 0 for no HTTP at all (default: --cport plus 1000)',
      parseHttpPort,
    )
    .option('--lbhport <port>', "load balancer's port for HTTP (default: 8000)", parseHttpPort)
    .option(
      '--memory-limit <size>',
      "each server's (default: a share of half of the memory)",
      parseCapacity,
    )
    .option(
      '--disk-reserve <size>',
      "each server's (default: 256m, on a small disk less)",
      parseCapacity,
    )
    .option('--no-restart', 'leave a member that died dead')
    .addHelpText(
      'after',
      `
Each shard has a part of the keys, a leader and servers of its own; every server takes every
request. \`store shards N\` changes their number later.

With -k each key is on so many servers. Requests go on when fewer than half of them die at the
same time, and when they die one after the other, 30 s apart, until two are left. When more are
dead, requests for their keys are refused until enough are back, and nothing is lost.

Examples:
  store up --servers 5 --data /var/lib/raftcached
  store up --servers 6 --shards 2
  store up -n 7 -k 3`,
    )
    .action((flags: UpOptions) =>
      runService('store up', () => {
        const memoryLimit = flags.memoryLimit ?? defaultMemoryLimit(flags.servers)
        const command = fileURLToPath(
          new URL(`../../store${extname(import.meta.url)}`, import.meta.url),
        )
        warnAbout(flags.authFile)
        warnAbout(flags.clusterKey, 'keys')
        warnAbout(flags.tlsKey, 'key')
        return up(io, command, { ...flags, memoryLimit }).catch(throwOf(flags.data))
      }),
    )
}

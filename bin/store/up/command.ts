import type { Command } from 'commander'
import {
  parseCapacity,
  parseCount,
  parseDirectory,
  parseHost,
  parseHttpPort,
  parsePort,
  parseServers,
  parseShards,
} from '../../../src/options/values.ts'
import { warnAbout } from '../../lib/cluster-flags.ts'
import { programPath } from '../../lib/command-line.ts'
import { addSecurityFlags } from '../../lib/credentials/security.ts'
import { io } from '../../lib/io.ts'
import { cgroupWarning, defaultMemoryLimit } from '../../lib/memory-limit.ts'
import { runService, throwOf } from '../../lib/service.ts'
import { addClientsFlags } from '../../lib/service-flags.ts'
import { up } from './cluster.ts'
import type { UpOptions } from './options.ts'

export function register(program: Command): void {
  addClientsFlags(
    addSecurityFlags(program.command('up')),
    "Unix socket for the first server's clients; the second server uses <path>.2, and so on",
  )
    .description('run a local cluster in the foreground: a load balancer and servers')
    .option('-n, --servers <count>', 'number of servers, at least 2', parseServers, 3)
    .option('--shards <count>', 'number of shards (default: 1)', parseShards)
    .option(
      '-k, --replicas <count>',
      'replication factor; without --shards, creates as many shards as the servers allow',
      parseCount,
    )
    .option('--copies <count>', 'alias for --replicas', parseCount)
    .hook('preAction', (command) => {
      const { replicas, copies } = command.opts()
      command.setOptionValue('copies', replicas ?? copies)
    })
    .option(
      '--data <dir>',
      "parent directory of the members' data and logs",
      parseDirectory,
      './data',
    )
    .option(
      '--cip <host>',
      'address for clients; 0.0.0.0 accepts connections from other machines',
      parseHost,
      '127.0.0.1',
    )
    .option(
      '--advertise-cip <host>',
      'address advertised to clients, if different from --cip',
      parseHost,
    )
    .option('--cport <port>', "first server's port for clients", parsePort, 7001)
    .option('--sport <port>', "first server's port for peers", parsePort, 6001)
    .option('--lbcport <port>', "load balancer's port for clients", parsePort, 5002)
    .option('--lbsport <port>', "load balancer's port for servers", parsePort, 5001)
    .option(
      '--hport <port>',
      "first server's port for HTTP; 0 disables HTTP for all members (default: --cport plus 1000)",
      parseHttpPort,
    )
    .option('--lbhport <port>', "load balancer's port for HTTP (default: 8000)", parseHttpPort)
    .option(
      '--proxy <port>',
      'port of a proxy that hides failures from memcached clients; 0 for none (default: 11211 if it is free)',
      parseHttpPort,
    )
    .option(
      '--memory-limit <size>',
      'memory limit for items, per server (default: an equal share of half of the memory; of under a third in a container)',
      parseCapacity,
    )
    .option(
      '--disk-reserve <size>',
      'disk space that each server keeps free (default: 256m, less on a small disk)',
      parseCapacity,
    )
    .option('--no-restart', 'do not restart members that crash')
    .addHelpText(
      'after',
      `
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
    .action((flags: UpOptions) =>
      runService('raftcached up', () => {
        const memoryLimit = flags.memoryLimit ?? defaultMemoryLimit(flags.servers)
        const limitBytes = memoryLimit || Number.POSITIVE_INFINITY
        const warning = cgroupWarning(
          '--memory-limit',
          { ...flags, memoryLimit: limitBytes },
          flags.servers,
        )
        if (warning) process.stderr.write(`raftcached up: ${warning}\n`)
        warnAbout(flags.authFile)
        warnAbout(flags.clusterKey, 'keys')
        warnAbout(flags.tlsKey, 'key')
        return up(io, programPath(), { ...flags, memoryLimit }).catch(throwOf(flags.data))
      }),
    )
}

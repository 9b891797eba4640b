import type { Command } from 'commander'
import { explainData } from '../data-errors.ts'
import { io } from '../lib/io.ts'
import { advertised } from '../lib/service.ts'
import { restoreFrom } from '../restore.ts'
import { parseHost, parsePort, runCommand } from '../run.ts'

interface RestoreFlags {
  readonly data: readonly string[]
  readonly cip: string
  readonly cport: number
  readonly sip: string
  readonly sport: number
  readonly advertiseCip?: string
  readonly advertiseSip?: string
}

export function register(program: Command): void {
  program
    .command('restore <file>')
    .description('make a backup the data of the first server of a new cluster')
    .requiredOption(
      '--data <dir>',
      "the server's data directory: empty, or not there yet; given again, each is a shard's",
      (directory: string, before: readonly string[] = []) => [...before, directory],
    )
    .option('--cip <host>', 'address for clients (TCP)', parseHost, '127.0.0.1')
    .option('--cport <port>', 'port for clients (TCP)', parsePort, 7001)
    .option('--sip <host>', 'address for peers (TCP and UDP)', parseHost, '127.0.0.1')
    .option('--sport <port>', 'port for peers (TCP and UDP)', parsePort, 6001)
    .option(
      '--advertise-cip <host>',
      'what clients are told, where it differs from --cip',
      parseHost,
    )
    .option('--advertise-sip <host>', 'what peers are told, where it differs from --sip', parseHost)
    .addHelpText(
      'after',
      `
Name the addresses that store addsrv will be given; where they differ, those count.
Then start a load balancer with fresh data, this server, and others with empty directories.
The cluster takes writes when it has two. Items whose time has come meanwhile expire then.

For a cluster of several shards give --data once for each: that makes the first server of each,
at ports that follow each other. The backup may be of any number of shards.

Examples:
  store restore ./backup-2026-01-31 --data ./restored/srv-7001
  store restore ./backup-2026-01-31 --data ./restored/srv-7001 --data ./restored/srv-7002`,
    )
    .action((path: string, flags: RestoreFlags) =>
      runCommand('store restore', () => {
        const { cip, cport, sip, sport } = flags
        return restoreFrom(io, path, flags.data, {
          cport,
          sport,
          cip: advertised('cip', cip, flags.advertiseCip),
          sip: advertised('sip', sip, flags.advertiseSip),
        }).catch((error) => {
          throw flags.data.reduce((known, directory) => explainData(directory, known), error)
        })
      }),
    )
}

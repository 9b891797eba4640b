import type { Command } from 'commander'
import { handOver } from '../../src/admin/transfer-leadership.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { parseCount } from '../lib/flags.ts'
import { io } from '../lib/io.ts'
import { printProgress } from '../lib/output.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('hand-over'))
    .argument('[id]', 'the server that leads now; needed where there are several shards')
    .description('let another voter lead; the server that led stays, and follows')
    .option('--timeout <ms>', 'give up after so long, and say why', parseCount, 30_000)
    .addHelpText('after', '\nExamples:\n  store hand-over\n  store hand-over 4e1b20c7')
    .action(async (id: string | undefined, flags: ClusterFlags & { timeout: number }) => {
      const cluster = await clusterOf(io, flags)
      process.stdout.write(`${await handOver(cluster, id, flags.timeout, printProgress)}\n`)
    })
}

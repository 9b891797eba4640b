/** `raftcached addsrv`: a server of a cluster with load balancers. */

import type { Command } from 'commander'
import { addressText } from '../../src/io/io.ts'
import type { FlagsOf } from '../../src/options/table.ts'
import { smallItemsWarning } from '../../src/server/limits/small-items.ts'
import { balancersOf } from '../lib/cluster-flags.ts'
import { watchKeys } from '../lib/credentials/security.ts'
import { io } from '../lib/io.ts'
import { cgroupWarning, defaultMemoryLimit } from '../lib/memory-limit.ts'
import { readPageFiles } from '../lib/page-files.ts'
import { runServer } from '../lib/run-server.ts'
import { advertised, prepareService, runService } from '../lib/service.ts'
import { addServiceOptions } from '../lib/service-manager.ts'

export function register(program: Command): void {
  addServiceOptions(program.command('addsrv'), 'addsrv')
    .description('run a server in the foreground')
    .addHelpText(
      'after',
      '\nExample:\n  raftcached addsrv --cport 7002 --sport 6002 --lb lb1.example:5001,lb2.example:5001',
    )
    .action((flags: FlagsOf<'addsrv'>) => runService('raftcached addsrv', () => run(flags)))
}

async function run(parsed: FlagsOf<'addsrv'>): Promise<void> {
  const memoryLimit = (parsed.memoryLimit ?? defaultMemoryLimit(1)) || Number.POSITIVE_INFINITY
  const flags = { ...parsed, memoryLimit }
  const { cip, sip, socket, socketMode } = flags
  const { logger, directory, client, settingWarnings } = await prepareService(
    'addsrv',
    `srv-${flags.cport}`,
    flags,
  )
  const peer = { host: sip, port: flags.sport }
  // `raftcached up` warns on behalf of its child processes, and passes its default as a flag.
  const typedLimit = process.send ? undefined : parsed.memoryLimit
  const warnings = [
    cgroupWarning('--memory-limit', flags),
    smallItemsWarning('--memory-limit', typedLimit ?? 0),
  ].filter((warning) => warning !== null)
  for (const warning of warnings) logger.warn({}, warning)
  const { server } = await runServer(flags, {
    command: 'addsrv',
    logger,
    setup: {
      directory,
      client,
      ...(socket === undefined ? {} : { socket: { path: socket, mode: socketMode } }),
      peer,
      keys: await watchKeys(io, logger, flags),
      advertiseCip: advertised('cip', cip, flags.advertiseCip),
      advertiseSip: advertised('sip', sip, flags.advertiseSip),
      balancers: balancersOf(flags),
      idleTimeoutMs: 1_000 * flags.idleTimeout,
    },
    http: { host: cip, pageFiles: readPageFiles() },
    beforeReady: ({ reports }) => {
      reports.settingWarnings = () => [...settingWarnings, ...warnings]
    },
    removedMessage: 'removed from the cluster: stopping; this server rejoins if it is restarted',
  })
  logger.info(
    { directory },
    `server ${server.id} for clients at ${addressText(client)}${socket === undefined ? '' : ` and ${socket}`}, for peers at ${addressText(peer)}`,
  )
}

/** `raftcached proxy`: runs a proxy that hides server failures from memcached clients. */

import type { Command } from 'commander'
import { tlsStatusOf } from '../../src/auth/tls-mode.ts'
import { withTls } from '../../src/client/tls.ts'
import { withProxyHttp } from '../../src/http/proxy.ts'
import { addressText, type Io } from '../../src/io/io.ts'
import type { FlagsOf } from '../../src/options/table.ts'
import { ProxyServer } from '../../src/proxy/proxy.ts'
import { balancersOf } from '../lib/cluster-flags.ts'
import { watchTls } from '../lib/credentials/security.ts'
import { readClientTls } from '../lib/credentials/tls-files.ts'
import { withInherited } from '../lib/endpoints.ts'
import { environmentWarnings } from '../lib/environment-warnings.ts'
import { io, limitHeap } from '../lib/io.ts'
import { warnOfOpenPorts } from '../lib/reachability.ts'
import { connectionsFor, loadLogger, runService, runUntilStopped } from '../lib/service.ts'
import { addServiceOptions } from '../lib/service-manager.ts'
import { publishUnitWarnings } from '../lib/unit-warnings.ts'
import { answerPings } from '../lib/watchdog.ts'

type ProxyFlags = FlagsOf<'proxy'>

export function register(program: Command): void {
  addServiceOptions(program.command('proxy'), 'proxy')
    .description('run a proxy that hides server failures from memcached clients')
    .addHelpText(
      'after',
      `
The proxy keeps no data and needs no cluster key. Clients log in with their own credentials.
When a server fails, they notice only a pause: each write is applied once, and in order.
It also accepts clients on the sockets that systemd passes to it.

Examples:
  raftcached proxy --lb lb1.example:5002,lb2.example:5002
  raftcached proxy --lb lb1.example:5002 --socket /run/raftcached/proxy.sock --socket-mode 770`,
    )
    .action((flags: ProxyFlags, command: Command) => {
      const isGiven = (name: string) => command.getOptionValueSource(name) !== 'default'
      return runService('raftcached proxy', () => run(flags, isGiven('cip') || isGiven('cport')))
    })
}

async function run(flags: ProxyFlags, isTcpGiven: boolean): Promise<void> {
  const { socketMode: mode, server: servers } = flags
  const tcp = { host: flags.cip, port: flags.cport }
  const hasTcp = isTcpGiven || flags.socket === undefined
  const configured = { addresses: hasTcp ? [tcp] : [], path: flags.socket }
  const { addresses, path, areSocketsKept } = await withInherited(configured, isTcpGiven)
  const client = addresses[0] ?? tcp
  const logger = await loadLogger(`proxy-${client.port}`, flags.verbose)
  const warnings = environmentWarnings('proxy')
  publishUnitWarnings(warnings)
  for (const warning of warnings) logger.warn({}, warning)
  const { connectionsMax, httpConnectionsMax } = await connectionsFor('proxy', logger, flags)
  const { tls, io: memberIo } = await watchTls(io, logger, flags)
  const upstream = flags.memberTls ? memberIo : await upstreamIo(flags)
  limitHeap(() => 0)
  await runUntilStopped('.', async () => {
    const proxy = await ProxyServer.start({
      io: upstream,
      logger,
      tls,
      connectionsMax,
      advertisedHost: flags.advertiseCip,
      addresses,
      areSocketsKept,
      socket: path === undefined ? undefined : { path, mode },
      balancers: servers ? [] : balancersOf(flags),
      servers: servers ?? [],
      requestTimeoutMs: flags.requestTimeout,
      idleTimeoutMs: flags.idleTimeout * 1000,
      memoryBytes: flags.clientMemory,
      onAnonymous: () =>
        void warnOfOpenPorts(logger, tlsStatusOf(tls, io.clock).tls === 'mutual' ? [] : addresses),
    })
    return withProxyHttp(proxy, { io, tls, logger, client, flags, httpConnectionsMax })
  })
  answerPings()
  const endpoints = [...addresses.map(addressText), ...(path === undefined ? [] : [path])]
  logger.info({}, `proxy for clients at ${endpoints.join(' and ')}`)
}

async function upstreamIo(flags: ProxyFlags): Promise<Io> {
  const { upstreamTlsCa: tlsCa, upstreamTlsCert: tlsCert, upstreamTlsKey: tlsKey } = flags
  const given = { ...(tlsCa && { tlsCa }), ...(tlsCert && { tlsCert }), ...(tlsKey && { tlsKey }) }
  const tls = await readClientTls(
    io.disk,
    { ...given, tls: flags.upstreamTls ?? false },
    '--upstream-tls',
  )
  return withTls(io, tls && (() => tls))
}

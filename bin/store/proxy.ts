import { type Command, Option } from 'commander'
import { tlsStatusOf } from '../../src/auth/tls-mode.ts'
import { withTls } from '../../src/client/tls.ts'
import type { HttpFlags } from '../../src/http/app.ts'
import { withProxyHttp } from '../../src/http/proxy.ts'
import { type Address, addressText, type Io } from '../../src/io/io.ts'
import { PROXY_PORT, PROXY_REQUEST_TIMEOUT_MS } from '../../src/options/defaults.ts'
import { parseCount, parseHost, parsePort, parseView } from '../../src/options/values.ts'
import { ProxyServer } from '../../src/proxy/proxy.ts'
import { addBalancersFlags, type BalancersFlags, balancersOf } from '../lib/cluster-flags.ts'
import { addTlsFlags, type SecurityFlags, watchTls } from '../lib/credentials/security.ts'
import { readClientTls } from '../lib/credentials/tls-files.ts'
import { withInherited } from '../lib/endpoints.ts'
import { io, limitHeap } from '../lib/io.ts'
import { warnOfOpenPorts } from '../lib/reachability.ts'
import { connectionsFor, loadLogger, runService, runUntilStopped } from '../lib/service.ts'
import { addConnectionFlags, addHttpFlags, type ClientsFlags } from '../lib/service-flags.ts'
import { addSysexitsFlag } from '../lib/service-manager.ts'
import { answerPings } from '../lib/watchdog.ts'

interface ProxyFlags extends BalancersFlags, ClientsFlags, HttpFlags, SecurityFlags {
  readonly server?: readonly Address[]
  readonly cip: string
  readonly cport: number
  readonly advertiseCip?: string
  readonly requestTimeout: number
  readonly upstreamTls?: boolean
  readonly upstreamTlsCa?: string
  readonly upstreamTlsCert?: string
  readonly upstreamTlsKey?: string
  readonly memberTls?: boolean
}

export function register(program: Command): void {
  const command = addBalancersFlags(addSysexitsFlag(program.command('proxy')), 5002, 'clients')
    .description('run a proxy that hides server failures from memcached clients')
    .option('--server <list>', 'servers to ask instead of a load balancer, as host:port', parseView)
    .option('--cip <host>', 'address for clients (TCP)', parseHost, '127.0.0.1')
    .option('--cport <port>', 'port for clients (TCP)', parsePort, PROXY_PORT)
    .option(
      '--advertise-cip <host>',
      'address in replies to config get cluster (default: the one that the client connected to)',
      parseHost,
    )
    .option(
      '--request-timeout <ms>',
      'how long a request is retried',
      parseCount,
      PROXY_REQUEST_TIMEOUT_MS,
    )
  addConnectionFlags(
    command,
    'accept clients on this Unix socket; on TCP only with --cip or --cport',
    '256m',
  )
  addHttpFlags(addTlsFlags(command), '--cport plus 1000')
    .option('--upstream-tls', 'connect to the cluster with TLS; implied by the next three flags')
    .option('--upstream-tls-ca <path>', "CA certificate that verifies the cluster's certificates")
    .option('--upstream-tls-cert <path>', 'client certificate, if the cluster requires one')
    .option('--upstream-tls-key <path>', 'private key for --upstream-tls-cert')
    .option('--verbose', 'log debug messages')
    .addOption(new Option('--member-tls', 'set by raftcached addlb and raftcached up').hideHelp())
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
    .action((flags: ProxyFlags) => {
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
  const { connectionsMax, httpConnectionsMax } = await connectionsFor(logger, flags)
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
  const tls = await readClientTls(io.disk, { ...given, tls: flags.upstreamTls ?? false }).catch(
    ({ message }: Error) =>
      Promise.reject(new Error(message.replaceAll('--tls', '--upstream-tls'))),
  )
  return withTls(io, tls && (() => tls))
}

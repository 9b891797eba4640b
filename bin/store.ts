#!/usr/bin/env node
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Argument, type Command, Option } from 'commander'
import { EventLog } from '../src/http/events.ts'
import type { Address } from '../src/io/io.ts'
import type { Logger } from '../src/io/logger.ts'
import { createNodeIo, machineMemoryBytes, openFilesMax } from '../src/io/node-js.ts'
import { DISCOVER_POLICIES, type DiscoverPolicy } from '../src/lb/coordinator.ts'
import { BALANCER_CONNECTIONS_MAX, Balancer } from '../src/lb/lb.ts'
import { SCRUB_INTERVAL_MS } from '../src/server/files/scrub.ts'
import { SEGMENT_BYTES } from '../src/server/log/log-store.ts'
import { CONNECTIONS_MAX, Server } from '../src/server/server.ts'
import { backUp } from './backup.ts'
import { addClusterFlags, type ClusterFlags, clusterOf, warnAbout } from './cluster.ts'
import { programOf, wordsOf } from './completion.ts'
import { completionScript, SHELLS, type Shell } from './completion-scripts.ts'
import { changeConfig, printConfig, SETTING_NAMES, type SettingName } from './config.ts'
import { explainData } from './data-errors.ts'
import { createProgram, VERSION } from './environment.ts'
/** The `store` command: parses the command line, runs the command, and handles signals. */
import { addGuardCommands } from './guard-commands.ts'
import {
  addGuardFlags,
  addKeyFlags,
  type GuardFlags,
  type KeyFlags,
  watchKeys,
  watchTls,
  watchUsers,
} from './guards.ts'
import { handOver } from './hand-over.ts'
import { type HttpFlags, withBalancerHttp, withHttp } from './http.ts'
import { ESCAPES, type LogFlags, printKeystore, printLog } from './inspect.ts'
import { LossyOutput } from './lossy-output.ts'
import { confirmMove, moveCommandFor } from './moved.ts'
import { StoreNode } from './node.ts'
import { planOf } from './node-places.ts'
import { ignoreUnwritten, printing } from './output.ts'
import { addressText } from './overview.ts'
import { recoverServer, recoverShard } from './recover.ts'
import { removeServer } from './remove.ts'
import { moveServer, reshard, stopReshard } from './reshard.ts'
import { restoreFrom } from './restore.ts'
import {
  addBalancersFlags,
  type BalancersFlags,
  balancersOf,
  explain,
  isEveryAddress,
  parseAddress,
  parseBytes,
  parseClientMemory,
  parseCount,
  parseEvictAfter,
  parseHttpPort,
  parseMode,
  parseNames,
  parsePort,
  parseSeconds,
  parseSegmentBytes,
  parseServers,
  parseShards,
  parseSocketPath,
  parseView,
  parseVoters,
  parseZone,
  runCommand,
} from './run.ts'
import { showShards } from './shards.ts'
import { type StatusFlags, showStatus } from './show-status.ts'
import { exit, onStopSignal } from './signals.ts'
import { STARTED } from './supervisor.ts'
import { type UpOptions, up } from './up.ts'
import { verifyPath } from './verify.ts'

const io = createNodeIo()

ignoreUnwritten()

/**
 * For commands that run for long: they report errors without waiting for a reader of standard
 * error.
 */
const complain = (text: string) => new LossyOutput(2).write(text)
const runService = (name: string, run: () => Promise<void>) => runCommand(name, run, complain)

/**
 * How many files and sockets a server or a load balancer may have open besides its clients'
 * connections: logs, peers, backups.
 */
const OWN_FILES_MAX = 250
/** Where there are few for connections, this part of them is for HTTP. */
const HTTP_PART = 1 / 8

/** The mode of a Unix socket, unless another one is given: as of memcached. */
const SOCKET_MODE = 0o700

const program = createProgram('store')
  .description('A durable, replicated key-value store that any memcached client can use.')
  .showHelpAfterError()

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
  .option('--cip <host>', 'address for clients; 0.0.0.0 lets other machines in', '127.0.0.1')
  .option('--advertise-cip <host>', 'what clients are told, where it differs from --cip')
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
    parseBytes,
  )
  .option(
    '--disk-reserve <size>',
    "each server's (default: 256m, on a small disk less)",
    parseBytes,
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
      const command = fileURLToPath(import.meta.url)
      warnAbout(flags.authFile)
      warnAbout(flags.clusterKey, 'keys')
      warnAbout(flags.tlsKey, 'key')
      return up(io, command, { ...flags, memoryLimit }).catch(throwOf(flags.data))
    }),
  )

/** Adds the flags that say who may connect to a server, and what clients may do. */
function addClientsFlags(command: Command, socketHelp: string): Command {
  return command
    .option(
      '--max-connections <count>',
      'of clients to a server, at the same time',
      parseCount,
      CONNECTIONS_MAX,
    )
    .option(
      '--client-memory <size>',
      'for requests and replies under way: past it the greediest wait (default: 256m)',
      parseClientMemory,
    )
    .option(
      '--idle-timeout <seconds>',
      'close a connection over which nothing was asked for so long; 0 for never',
      parseSeconds,
      0,
    )
    .option('--socket <path>', socketHelp, parseSocketPath)
    .addOption(
      new Option('--socket-mode <mode>', 'of the Unix socket, in octal: who may write may connect')
        .argParser(parseMode)
        .default(SOCKET_MODE, SOCKET_MODE.toString(8)),
    )
    .option('--auth-file <path>', 'clients have to log in: lines user:password, or store passwd')
    .option('--enable-shutdown', "a client's shutdown command stops the server it is sent to")
    .option('--verbose', 'servers log more, such as why they give or refuse a vote')
}

interface BalancerFlags extends GuardFlags {
  readonly cip: string
  readonly cport: number
  readonly sip: string
  readonly sport: number
  readonly data?: string
}

addHttpFlags(addGuardFlags(program.command('addlb')), '8000')
  .description('start a load balancer, in the foreground')
  .option('--cip <host>', 'address for clients (TCP)', '127.0.0.1')
  .option('--cport <port>', 'port for clients (TCP)', parsePort, 5002)
  .option('--sip <host>', 'address for servers (UDP)', '127.0.0.1')
  .option('--sport <port>', 'port for servers (UDP)', parsePort, 5001)
  .option('--data <dir>', 'directory for its data (default: ./data/lb-<cport>)')
  .option('--shards <count>', 'how many shards a new cluster gets (default: 1)', parseShards)
  .option('--single-copy', 'a new cluster has each key on one server only: no failover')
  .addOption(
    new Option('--discover <policy>', 'which servers get-servers names')
      .choices(DISCOVER_POLICIES)
      .default('leader'),
  )
  .option(
    '--max-connections <count>',
    'of clients, at the same time',
    parseCount,
    BALANCER_CONNECTIONS_MAX,
  )
  .addHelpText('after', '\nExample:\n  store addlb --cip 0.0.0.0 --sip 0.0.0.0')
  .action(
    (
      flags: BalancerFlags &
        HttpFlags &
        NewClusterFlags & { discover: DiscoverPolicy; maxConnections: number },
    ) =>
      runService('store addlb', async () => {
        const { cip, cport, sip, sport } = flags
        const directory = resolve(flags.data ?? `./data/lb-${cport}`)
        const logger = new EventLog(await createLogger(`lb-${cport}`), io.clock)
        const { connectionsMax, httpConnectionsMax } = await connectionsFor(logger, flags)
        const client = { host: cip, port: cport }
        const keys = await watchKeys(io, logger, flags)
        const secured = await watchTls(io, logger, flags)
        const start = () =>
          Balancer.start({
            keys,
            tls: secured.tls,
            io,
            logger,
            client,
            server: { host: sip, port: sport },
            directory,
            discover: flags.discover,
            ...(flags.shards === undefined ? {} : { shards: flags.shards }),
            isSingle: flags.singleCopy ?? false,
            connectionsMax,
            onFailure: failWith(logger, directory),
          })
        const parts = { ...secured, logger, events: logger, client, flags, httpConnectionsMax }
        await runUntilStopped(directory, async () => withBalancerHttp(await start(), parts))
        logger.info(
          { directory },
          `load balancer for clients at ${cip}:${cport}, for servers at ${sip}:${sport}`,
        )
      }),
  )

interface NewClusterFlags {
  readonly shards?: number
  readonly singleCopy?: boolean
}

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
  readonly enableShutdown?: boolean
  readonly verbose?: boolean
}

function addHttpFlags(command: Command, usual: string): Command {
  return command
    .option('--hport <port>', `port for HTTP; 0 for none (default: ${usual})`, parseHttpPort)
    .option(
      '--http-host <list>',
      'names by which it is reached over HTTP, besides those that the cluster knows',
      parseNames,
    )
}

addHttpFlags(
  addClientsFlags(
    addBalancersFlags(addGuardFlags(program.command('addsrv')), 5001, 'servers'),
    'a Unix socket for clients, besides TCP',
  ),
  '--cport plus 1000',
)
  .description('start a server, in the foreground')
  .option('--cip <host>', 'address for clients (TCP)', '127.0.0.1')
  .option('--cport <port>', 'port for clients (TCP)', parsePort, 7001)
  .option('--sip <host>', 'address for peers (TCP and UDP)', '127.0.0.1')
  .option('--sport <port>', 'port for peers (TCP and UDP)', parsePort, 6001)
  .option('--data <dir>', 'directory for its data (default: ./data/srv-<cport>)')
  .option('--advertise-cip <host>', 'what clients are told, where it differs from --cip')
  .option('--advertise-sip <host>', 'what peers are told, where it differs from --sip')
  .option(
    '--zone <name>',
    'what fails together, such as a rack: servers of a shard are spread over zones (default: the host)',
    parseZone,
  )
  .option('--request-timeout <ms>', 'how long a request waits for a leader', parseCount, 2_000)
  .option('--evict-after <ms>', 'a server silent for so long is replaced', parseEvictAfter, 30_000)
  .option('--max-voters <count>', 'more servers than that stand by; an odd number', parseVoters, 5)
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
    parseBytes,
  )
  .option(
    '--disk-reserve <size>',
    'writes are refused rather than less left free; 0 for none (default: 256m, on a small disk less)',
    parseBytes,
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
          ...{ users, keys, tls: secured.tls },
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
          ...{
            httpConnectionsMax,
            clientMemoryBytes: flags.clientMemory,
          },
        })
      })
      logger.info(
        { directory },
        `server ${server.id} for clients at ${cip}:${cport}${socket === undefined ? '' : ` and ${socket}`}, for peers at ${sip}:${sport}`,
      )
    }),
  )

interface NodeFlags extends KeyFlags {
  readonly socketAddress: Address
  readonly view: readonly Address[]
  readonly shardCount?: number
  readonly data?: string
}

addKeyFlags(program.command('node'))
  .description('run a node of a sharded store with JSON over HTTP, in the foreground')
  .addOption(
    new Option('--socket-address <host:port>', 'where this node answers HTTP')
      .env('SOCKET_ADDRESS')
      .argParser(parseAddress)
      .makeOptionMandatory(),
  )
  .addOption(
    new Option('--view <list>', 'the same address of every node, this one included')
      .env('VIEW')
      .argParser(parseView)
      .makeOptionMandatory(),
  )
  .addOption(
    new Option(
      '--shard-count <count>',
      'into how many shards a new cluster is divided; not for a node that is added to one',
    )
      .env('SHARD_COUNT')
      .argParser(parseShards),
  )
  .option('--data <dir>', 'directory for its data (default: ./data/node-<host>-<port>)')
  .addHelpText(
    'after',
    `
Nothing else has to run: the first three nodes of the view have a load balancer each. The other
ports of a node follow from the one that is typed: with 8080, memcached clients connect to 7080,
nodes talk over 6080, and the load balancer has 5080 and 4080.

Examples:
  store node --socket-address 10.10.0.2:8080 --view 10.10.0.2:8080,10.10.0.3:8080 --shard-count 1
  SOCKET_ADDRESS=10.10.0.2:8080 VIEW=10.10.0.2:8080,10.10.0.3:8080 SHARD_COUNT=1 store node`,
  )
  .action((flags: NodeFlags) =>
    runService('store node', async () => {
      const plan = planOf(flags.socketAddress, flags.view, flags.shardCount)
      const address = addressText(flags.socketAddress)
      const name = `node-${address.replace(/[^\w.-]+/g, '-')}`
      const directory = resolve(flags.data ?? `./data/${name}`)
      const logger = new EventLog(await createLogger(name), io.clock)
      const connections = await connectionsFor(logger, { maxConnections: CONNECTIONS_MAX })
      const keys = await watchKeys(io, logger, flags)
      await runUntilStopped(directory, () =>
        StoreNode.start({
          ...{ io, logger, keys, plan, directory, shardCount: flags.shardCount, ...connections },
          memoryLimitBytes: defaultMemoryLimit(1),
          onFailure: failWith(logger, directory),
        }),
      )
      logger.info({ directory }, `node for HTTP at ${address}`)
    }),
  )

addClusterFlags(program.command('status'))
  .description('print what is wrong, the members, what they hold and do, and who leads')
  .option('--json', 'print one JSON object; docs/STATUS.md has its fields')
  .option('--watch', 'again every second, in place on a terminal, until Ctrl-C')
  .option('--check', 'exit status 1 unless all is well: where a line begins with !')
  .option('--wait', 'first wait until the next server may be restarted: all voters are there')
  .option('--timeout <ms>', 'with --wait: give up after so long, and say why', parseCount, 300_000)
  .addHelpText(
    'after',
    `
  behind    entries of the leader's log that a server is not known to have
  heard     how long ago whom was asked last heard from it
  log       entries that the keystore file does not have; both are on its disk
  reads/s   keys read and writes made by the clients of that server

Examples:
  store status --watch
  store status --json | jq '.problems[].text'
  for host in a b c; do ssh $host systemctl restart raftcached && store status --wait || break; done`,
  )
  .action((flags: ClusterFlags & StatusFlags) =>
    runCommand('store status', async () => showStatus(await clusterOf(io, flags), flags)),
  )

addClusterFlags(program.command('shards'))
  .argument('[count]', 'how many shards there shall be; or add, with a server and a shard')
  .argument('[id]', 'with add: the server')
  .argument('[shard]', 'with add: the shard that it is to join')
  .description('print which servers have which part of the keys, or divide the keys anew')
  .option('--json', 'print one JSON object; docs/STATUS.md has its fields')
  .option('--cancel', 'let no more keys move, after the piece on its way')
  .option('--timeout <ms>', 'give up after so long without any progress', parseCount, 60_000)
  .addHelpText(
    'after',
    `
Each shard has the keys whose hashes are in its range, a leader and servers of its own: two at
least, and three to survive a failure. With a number, keys and servers move until there are so
many, while clients read and write; the cluster goes on with it when this command ends.

Examples:
  store shards
  store shards 3
  store shards --cancel
  store shards add 4e1b20c7 1
  store shards --json | jq '.shards[] | select(.problem) | .shard'`,
  )
  .action((count: string | undefined, id: string | undefined, shard: string | undefined, flags) =>
    runCommand('store shards', async () => {
      const cluster = await clusterOf(io, flags)
      if (flags.cancel) return stopReshard(cluster, flags.timeout)
      if (count === undefined) return showShards(cluster, flags)
      if (count !== 'add') return reshard(cluster, parseShards(count), flags.timeout)
      if (id === undefined || !/^\d{1,2}$/.test(shard ?? '')) {
        throw new Error('name a server and a shard: store shards add 4e1b20c7 1')
      }
      return moveServer(cluster, id, Number(shard), flags.timeout)
    }),
  )

addClusterFlags(program.command('remove <id>'))
  .description('take a server out of the cluster; it stops, and its data stays where it is')
  .option('--timeout <ms>', 'give up after so long, and say why', parseCount, 30_000)
  .addHelpText('after', '\nExample:\n  store remove 4e1b20c7')
  .action((id: string, flags: ClusterFlags & { timeout: number }) =>
    runCommand('store remove', async () =>
      removeServer(await clusterOf(io, flags), id, flags.timeout),
    ),
  )

addClusterFlags(program.command('hand-over'))
  .argument('[id]', 'the server that leads now; needed where there are several shards')
  .description('let another voter lead; the server that led stays, and follows')
  .option('--timeout <ms>', 'give up after so long, and say why', parseCount, 30_000)
  .addHelpText('after', '\nExamples:\n  store hand-over\n  store hand-over 4e1b20c7')
  .action((id: string | undefined, flags: ClusterFlags & { timeout: number }) =>
    runCommand('store hand-over', async () => {
      process.stdout.write(`${await handOver(await clusterOf(io, flags), id, flags.timeout)}\n`)
    }),
  )

addClusterFlags(program.command('config'))
  .addArgument(new Argument('[setting]', 'one of them').choices(SETTING_NAMES))
  .argument('[value]', 'a new one, for it')
  .description('print the settings of this cluster, or change one')
  .option('--timeout <ms>', 'give up after so long, and say why', parseCount, 30_000)
  .addHelpText(
    'after',
    `
All servers have the same, and keep them.

  item-size  how long a value may be, from 1k to 16m, and 1m at first. What is stored
             stays when it becomes smaller.
  reads      quorum, as at first: before a read is answered a majority confirms that the
             leader leads; no clock is trusted. lease: the leader answers alone, faster,
             and the cluster relies on clocks that run equally fast, within 10 %. After a
             leader died, the next one is elected up to 600 ms later.

Examples:
  store config item-size 4m
  store config reads lease`,
  )
  .action(
    (
      setting: SettingName | undefined,
      value: string | undefined,
      flags: ClusterFlags & { timeout: number },
    ) =>
      runCommand('store config', async () => {
        const cluster = await clusterOf(io, flags)
        if (setting === undefined || value === undefined) await printConfig(cluster, setting)
        else await changeConfig(cluster, setting, value, flags.timeout)
      }),
  )

addGuardCommands(program, io)

program
  .command('moved <dir>')
  .description("confirm that a server's data directory was moved, and its original is stopped")
  .addHelpText(
    'after',
    `
A server whose data directory is a copy waits until every other voter confirms that no
other process has its id. Where some of them are gone, this says it in their place. The
server must not run. Of a copy that is older than what the original acknowledged, writes
may be lost that no majority of the others has: leave those to it, and start an empty one.

Example:
  store moved ./data/srv-7001`,
  )
  .action((directory: string) => runCommand('store moved', () => confirmMove(io, directory)))

addClusterFlags(program.command('recover'))
  .description('when a majority of the disks is lost for good: let one survivor go on alone')
  .requiredOption('--data <dir>', "the survivor's data directory; the server must not run")
  .option(
    '--lost <shard>',
    'no server of this shard is left: ask the cluster, and begin it anew in an empty --data',
  )
  .option('--force', 'do it; without, it only says what would be lost')
  .addHelpText(
    'after',
    `
Examples:
  store recover --data ./data/srv-7001 --force
  store recover --lost 1 --data ./data/srv-7004 --force`,
  )
  .action((flags: ClusterFlags & { data: string; lost?: string; force?: boolean }) =>
    runCommand('store recover', async () => {
      const { data, lost, force = false } = flags
      const recovering =
        lost === undefined
          ? recoverServer(io, await createLogger('recover'), data, force)
          : recoverShard(await clusterOf(io, flags), lost, data, force)
      return recovering.catch(throwOf(data))
    }),
  )

addClusterFlags(program.command('backup <file>'), 'take it from this server')
  .description('write all items of a live cluster, as of one entry of its log, to a file')
  .option('--force', 'replace a file that is there')
  .addHelpText(
    'after',
    `
Everything that was acknowledged before it began is in it, and the cluster goes on meanwhile.
A follower is asked where there is one. The file is checked before it takes its name;
store keystore prints it, store verify checks it again, store restore makes a cluster of it.

Example:
  store backup ./backup-$(date +%F)`,
  )
  .action((path: string, flags: ClusterFlags & { force?: boolean }) =>
    runCommand('store backup', async () =>
      backUp(await clusterOf(io, flags), path, flags.force === true),
    ),
  )

interface RestoreFlags {
  readonly data: readonly string[]
  readonly cip: string
  readonly cport: number
  readonly sip: string
  readonly sport: number
  readonly advertiseCip?: string
  readonly advertiseSip?: string
}

program
  .command('restore <file>')
  .description('make a backup the data of the first server of a new cluster')
  .requiredOption(
    '--data <dir>',
    "the server's data directory: empty, or not there yet; given again, each is a shard's",
    (directory: string, before: readonly string[] = []) => [...before, directory],
  )
  .option('--cip <host>', 'address for clients (TCP)', '127.0.0.1')
  .option('--cport <port>', 'port for clients (TCP)', parsePort, 7001)
  .option('--sip <host>', 'address for peers (TCP and UDP)', '127.0.0.1')
  .option('--sport <port>', 'port for peers (TCP and UDP)', parsePort, 6001)
  .option('--advertise-cip <host>', 'what clients are told, where it differs from --cip')
  .option('--advertise-sip <host>', 'what peers are told, where it differs from --sip')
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

program
  .command('log <dir>')
  .description("print the writes in a server's log: index, key and value, a line each")
  .option('--full', 'every entry: index, term, time, command and value')
  .option('-f, --follow', 'the newest ten lines, and then what is written, until Ctrl-C')
  .addHelpText(
    'after',
    `
Prints the set, add and cas entries that are in effect, in order; what a later leader
replaced is left out. An add or cas stands here whether or not it stored anything, and
deletes only with --full, as all other entries. The newest ones may not be committed yet:
with --follow a line on standard error says so when a later leader has replaced some.

${ESCAPES}

Only reads, also while the server runs, and copies as well.

Examples:
  store log ./data/srv-7001 | tail
  store log --follow ./data/srv-7001 | grep greeting
  diff <(store log ./data/srv-7001) <(store log ./data/srv-7002)`,
  )
  .action((directory: string, flags: LogFlags) =>
    runCommand('store log', () => printLog(io, directory, flags)),
  )

program
  .command('keystore <path>')
  .description(
    "print the items in a server's keystore file, or in a backup: key and value, a line each",
  )
  .option(
    '--full',
    'key, flags, when it expires or -, cas unique (,stale ,won where marked) and value',
  )
  .addHelpText(
    'after',
    `
Prints them in the order of the file, which differs between servers: sort before you
compare. The file is as of some entry of the log, and store verify says of which.

${ESCAPES}

Only reads, also while the server runs, and copies as well.

Examples:
  store keystore ./data/srv-7001 | grep '^user:'
  diff <(store keystore ./data/srv-7001 | sort) <(store keystore ./data/srv-7002 | sort)`,
  )
  .action((path: string, flags: { full?: boolean }) =>
    runCommand('store keystore', () => printKeystore(io, path, flags.full === true)),
  )

program
  .command('verify <path>')
  .description("check every checksum and index in a server's data, or a backup; exit 1 if damaged")
  .addHelpText(
    'after',
    `
Prints a line for each file, and for all that is off its file, byte, entry and what it is.
What a crash leaves, such as a torn end of the log, is a note and no damage.

Only reads, also while the server runs, and copies as well. A server that runs may write
its keystore and cut its log meanwhile; what does not fit then does at the next look, or
in the next copy.

Example:
  store verify ./data/srv-7001`,
  )
  .action((path: string) => runCommand('store verify', () => verifyPath(io, path)))

program
  .command('completion')
  .addArgument(new Argument('<shell>', 'for which').choices(SHELLS))
  .description('print a script that completes raftcached, store and client in a shell')
  .addHelpText(
    'after',
    `
To be sourced when the shell starts. It has what this version takes: nothing has to run,
and no cluster is asked.

Examples:
  source <(store completion bash)      in ~/.bashrc
  source <(store completion zsh)       in ~/.zshrc, after compinit
  store completion fish | source       in ~/.config/fish/config.fish`,
  )
  .action((shell: Shell) =>
    runCommand('store completion', async () => {
      const client = await programOf(() => import('./client.ts'))
      const script = completionScript(shell, [wordsOf(program), wordsOf(client, 'prompt')])
      await printing(async (out) => out.line(script.trimEnd()))
    }),
  )

/**
 * Half of the memory, shared by the servers. The other half is for the log's newest entries,
 * connections and the system.
 */
function defaultMemoryLimit(serverCount: number): number {
  return Math.floor(machineMemoryBytes() / 2 / serverCount)
}

/**
 * How many connections a process accepts, and how many at its port for HTTP. It takes fewer than
 * wanted if the system allows too few open files: a process that can't open its own files would end,
 * while one that refuses connections goes on.
 */
async function connectionsFor(
  log: Logger,
  { maxConnections: wanted, hport }: HttpFlags & { readonly maxConnections: number },
): Promise<{ readonly connectionsMax: number; readonly httpConnectionsMax: number }> {
  const openMax = await openFilesMax()
  if (openMax === null) return { connectionsMax: wanted, httpConnectionsMax: wanted }
  const left = Math.max(2, openMax - OWN_FILES_MAX)
  const httpMin = hport === 0 ? 0 : Math.max(1, Math.floor(left * HTTP_PART))
  const httpConnectionsMax = Math.min(wanted, Math.max(left - wanted, httpMin))
  const connectionsMax = Math.min(wanted, left - httpMin)
  if (connectionsMax < wanted) {
    const needed = OWN_FILES_MAX + Math.ceil(hport === 0 ? wanted : wanted / (1 - HTTP_PART))
    log.warn(
      {},
      `--max-connections ${wanted} needs ${needed} open files, and this process may have ${openMax}: takes ${connectionsMax} connections; raise its limit (ulimit -n, LimitNOFILE=), or lower --max-connections`,
    )
  }
  return { connectionsMax, httpConnectionsMax }
}

/**
 * The address that others are told. One that means "all addresses of this machine" would not help
 * them.
 */
function advertised(flag: 'cip' | 'sip', bound: string, said: string | undefined): string {
  if (said !== undefined) return said
  if (!isEveryAddress(bound)) return bound
  throw new Error(`--${flag} ${bound} can't be told to others: add --advertise-${flag} <host>`)
}

/**
 * Creates a logger. The module is loaded only when it is needed, so that short commands start
 * faster.
 */
async function createLogger(name: string, isVerbose?: boolean): Promise<Logger> {
  return (await import('./logger.ts')).createLogger(name, isVerbose)
}

/** Explains errors of a data directory, and throws them. */
function throwOf(directory: string): (error: unknown) => never {
  return (error) => {
    throw explainData(directory, error)
  }
}

function failWith(log: Logger, directory: string): (error: Error) => never {
  return (error) => {
    log.error({ directory }, `stopping: ${explain(explainData(directory, error))}`)
    process.exit(1)
  }
}

interface Stoppable {
  stop(): Promise<void>
}

/**
 * Starts a service, and stops it in order at a signal, or when its parent process (`store up`) is
 * gone. A signal during the start ends the process at once: every start is safe after a crash.
 */
async function runUntilStopped<T extends Stoppable>(
  directory: string,
  start: () => Promise<T>,
): Promise<T> {
  let running: T | null = null
  let isStopping = false
  const end = async () => {
    if (isStopping) return
    isStopping = true
    try {
      await running?.stop()
      exit(0)
    } catch (error) {
      complain(`${explain(explainData(directory, error))}\n`)
      process.exit(1)
    }
  }
  onStopSignal(end)
  if (process.send) {
    process.on('disconnect', end)
    if (!process.connected) process.exit(0)
  }
  try {
    running = await start()
    // If sending fails the parent process is gone; then `disconnect` stops the service.
    if (process.connected) process.send?.(STARTED, undefined, undefined, () => {})
    return running
  } catch (error) {
    isStopping = true
    // otherwise the channel would keep this process alive
    if (process.connected) process.disconnect()
    throw explainData(directory, error)
  }
}

await program.parseAsync()

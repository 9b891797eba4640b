/**
 * The options of `raftcached serve`: memcached's, with memcached's meaning, and a few of its own.
 */

import { type Command, InvalidArgumentError, Option } from 'commander'
import { type Address, BACKLOG, splitAddress } from '../../../src/io/io.ts'
import { STANDALONE } from '../../../src/options/defaults.ts'
import {
  parseAddresses,
  parseCapacity,
  parseCount,
  parseDirectory,
  parseHost,
  parseHttpPort,
  parseItemSize,
  parseNames,
  parsePort,
  parseSeconds,
  parseSocketPath,
} from '../../../src/options/values.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import { parsePrefixList } from '../../../src/protocol/cluster/eviction-settings.ts'
import { WHEN_FULL, type WhenFull } from '../../../src/protocol/cluster/settings.ts'
import { addKeyFlags, type KeyFlags } from '../../lib/credentials/security.ts'
import type { TlsFlags } from '../../lib/credentials/tls-files.ts'
import type { GivenAddress } from '../../lib/peer-address.ts'
import {
  ALLOW_ANONYMOUS,
  CLOSE_WHEN_ISOLATED,
  clientMemoryOption,
  DERIVED_CLIENT_MEMORY,
} from '../../lib/service-flags.ts'

export interface ServeFlags extends TlsFlags, KeyFlags {
  readonly port: number
  readonly listen?: readonly Interface[]
  readonly unixSocket?: string
  readonly unixMask: number
  readonly memoryLimit: number
  /** Whether `-m` was given, as a flag, as a variable or in the file. */
  readonly hasOwnLimit?: boolean
  /** Likewise for `-l` or `-p`. */
  readonly hasOwnAddress?: boolean
  /** Whether a flag or a variable gives an address or a socket. */
  readonly overridesAddress?: boolean
  readonly disableEvictions?: boolean
  readonly evict?: readonly string[]
  readonly keep?: readonly string[]
  readonly except?: readonly string[]
  readonly volatileCache?: boolean
  readonly cacheMode?: boolean
  readonly whenFull?: WhenFull
  readonly connLimit: number
  readonly listenBacklog?: number
  readonly clientMemory?: number
  readonly maxItemSize?: number
  readonly authFile?: string
  readonly user?: string
  readonly daemon?: boolean
  readonly logfile?: string
  readonly pidfile?: string
  readonly enableShutdown?: boolean
  readonly allowAnonymous?: boolean
  readonly closeWhenIsolated?: boolean
  readonly verbose?: number
  readonly extended?: readonly string[]
  readonly config?: string
  readonly check?: boolean
  readonly data?: string
  readonly diskReserve?: number
  readonly join?: readonly Address[]
  readonly cluster?: string
  /** `--sip` and `--sport`, where they are not the defaults. */
  readonly givenPeer?: GivenAddress
  readonly sip: string
  readonly sport: number
  readonly hip: string
  readonly hport?: number
  readonly httpHost?: readonly string[]
}

/** A value of `-l`. Without a port, that of `-p` applies. */
interface Interface {
  readonly host: string
  readonly port?: number
}

/** Tuning options of memcached that have no counterpart. */
const IGNORED = [
  '-t, --threads <count>',
  '-f, --slab-growth-factor <factor>',
  '-n, --slab-min-size <bytes>',
  '-L, --enable-largepages',
  '-k, --lock-memory',
  '-r, --enable-coredumps',
  '-R, --max-reqs-per-event <count>',
  '-B, --protocol <name>',
  '-C, --disable-cas',
  '-e, --memory-file <path>',
  '-N, --napi_ids <count>',
  '-D, --stats-delimiter <character>',
]

const USE_TLS = 'use --tls-cert and --tls-key, and --tls-ca to verify clients'
const USE_ROLES =
  'use -Y with users that raftcached passwd creates, and do not give them the role admin'

/** Options that would weaken security if they were ignored, and what to use instead. */
const REFUSED: Readonly<Record<string, string>> = {
  '-S, --enable-sasl': 'use -Y with a file of user:password lines, which SASL clients can use too',
  '-Z, --enable-ssl': USE_TLS,
  '-F, --disable-flush-all': USE_ROLES,
  '-X, --disable-dumping': 'use -Y with users that raftcached passwd limits to a key prefix',
  '-W, --disable-watch': 'use -Y with users that raftcached passwd limits to a key prefix',
}

/** The names in `-o` that only tune memcached's hash table, LRU, slabs and buffers. */
const IGNORED_EXTENDED =
  /^(no_)?(modern|maxconns_fast|hash\w+|lru_\w+|slab_\w+|(hot|warm)_\w+|\w+_logbuf_size|tail_repair_time|\w+_mem_limit|track_sizes|chunked_items|inline_ascii_resp)$/

const REFUSED_EXTENDED: readonly (readonly [name: RegExp, advice: string])[] = [
  [/^ssl_/, USE_TLS],
  [/^ext_/, 'all items are held in memory, so raise -m'],
  [/^temporary_ttl$/, 'use --keep to protect items from eviction'],
  [/^(drop_privileges|sock_cookie_id)$/, 'confine the process with your service manager'],
]

export function addServeOptions(command: Command): Command {
  command
    .addOption(
      new Option('-p, --port <port>', 'TCP port')
        // Kubernetes sets RAFTCACHED_PORT to a URL if there is a service named raftcached.
        .env('RAFTCACHED_CPORT')
        .argParser(parseHttpPort)
        .default(STANDALONE.port),
    )
    .option(
      '-l, --listen <list>',
      `addresses to listen on, as host or host:port; may be repeated (default: ${STANDALONE.host})`,
      parseInterfaces,
    )
    .option('-s, --unix-socket <path>', 'listen on this socket, and not on TCP', parseSocketPath)
    .addOption(
      new Option('-a, --unix-mask <mode>', 'permissions of the socket, in octal')
        .argParser(parseMask)
        .default(0o700, '700'),
    )
    .addOption(
      new Option('-m, --memory-limit <size>', 'memory for items, in megabytes or such as 2g')
        .argParser(parseMemory)
        .default(64 * MIB, '64'),
    )
    .option('-M, --disable-evictions', 'reject writes when memory is full, instead of evicting')
    .option(
      '--keep <prefix...>',
      'protect keys with these prefixes from eviction; none removes the prefixes of earlier starts (default: unchanged)',
      parsePrefixes,
    )
    .option(
      '--except <prefix...>',
      'do not apply --keep to keys with these prefixes; none removes the prefixes of earlier starts (default: unchanged)',
      parsePrefixes,
    )
    .option(
      '--evict <prefix...>',
      'evict only keys with these prefixes, or all (default: unchanged, initially all)',
      parsePrefixes,
    )
    .option('--volatile-cache', 'keep evictable items in memory only; a restart empties them')
    .option(
      '--cache-mode',
      'do not wait for the disk to store absent evictable keys; flush_all spares kept keys',
    )
    .option('--no-cache-mode', 'turn cache mode off (default: unchanged, initially off)')
    .addOption(
      new Option(
        '--when-full <action>',
        'once kept items fill the memory, evict the least used or refuse writes (default: unchanged, initially refuse)',
      ).choices(WHEN_FULL),
    )
    .option('-c, --conn-limit <count>', 'maximum number of connections', parseCount, 1024)
    .option(
      '-b, --listen-backlog <count>',
      `how many connections may wait to be accepted (default: ${BACKLOG})`,
      parseBacklog,
    )
    .addOption(clientMemoryOption(DERIVED_CLIENT_MEMORY))
    .option(
      '-I, --max-item-size <size>',
      'maximum size of a value, up to 16m (default: unchanged, initially 1m)',
      parseItemSize,
    )
    .option(
      '-Y, --auth-file <path>',
      'require a login: a file of user:password lines, or one written by raftcached passwd',
    )
    .option('-u, --user <name>', 'if started as root, run as this user')
    .option('-d, --daemon', 'run in the background; return once clients are served')
    .option('--logfile <path>', 'with -d, append the log to this file instead of discarding it')
    .option('-P, --pidfile <path>', 'write the process ID to this file')
    .option('-A, --enable-shutdown', 'allow clients to stop the server with the shutdown command')
    .option('-v, --verbose', 'log debug messages', (_, count: number = 0) => count + 1)
    .option(
      '-o, --extended <list>',
      'idle_timeout=SECONDS closes idle connections; tuning options are ignored',
      parseExtended,
    )
    .option(
      '--data <dir>',
      'data directory (default: raftcached/serve-<port> in /var/lib for root, else in ~/.local/state)',
      parseDirectory,
    )
    .option(
      '--disk-reserve <size>',
      'reject writes that would leave less free disk space (default: 256m, less on a small disk)',
      parseCapacity,
    )
    .option(...ALLOW_ANONYMOUS)
    .option(...CLOSE_WHEN_ISOLATED)
    .option('--hip <host>', 'address for HTTP and the web page', parseHost, STANDALONE.host)
    .option(
      '--hport <port>',
      'port for HTTP; 0 disables HTTP (default: the TCP port plus 1000; none with -s)',
      parseHttpPort,
    )
    .option('--http-host <list>', 'host names to accept in HTTP requests', parseNames)
    .option('--tls-cert <path>', 'certificate that enables TLS for TCP and HTTP (PEM)')
    .option('--tls-key <path>', 'private key for --tls-cert')
    .option('--tls-ca <path>', 'require client certificates signed by this CA (PEM)')
    .addOption(new Option('-U, --udp-port <port>').argParser(parseUdpPort).hideHelp())
    .option(
      '--cluster <path>',
      'run as a member of the cluster whose token is in this file; see raftcached invite',
    )
    .option(
      '--join <list>',
      'run as a member of a cluster with these load balancers, as host:port with their ports for servers',
      parseAddresses,
    )
    .option(
      '--sip <host>',
      'address for peers (TCP and UDP); --cluster chooses one itself',
      parseHost,
      '127.0.0.1',
    )
    .option(
      '--sport <port>',
      'with --cluster or --join, port for peers (TCP and UDP)',
      parsePort,
      6001,
    )
  addKeyFlags(command)
  for (const flags of IGNORED) command.addOption(new Option(flags).hideHelp())
  for (const [flags, advice] of Object.entries(REFUSED)) {
    const refused = new Option(flags).hideHelp()
    const refuse = () => command.error(`error: option '${flags}' is not supported: ${advice}`)
    command.addOption(refused)
    for (const event of ['option', 'optionEnv']) command.on(`${event}:${refused.name()}`, refuse)
  }
  return command
}

/** The given options that have no effect, such as `-t` and `-o modern`. */
export function ignoredOptions(flags: ServeFlags): string[] {
  const given = IGNORED.map((each) => new Option(each)).filter(
    (option) => option.attributeName() in flags,
  )
  const extended = flags.extended?.filter((each) => IGNORED_EXTENDED.test(nameOf(each))) ?? []
  return [...given.map(({ short }) => short ?? ''), ...extended.map((each) => `-o ${each}`)]
}

/** 0 for never. */
export function idleTimeoutS({ extended = [] }: ServeFlags): number {
  const option = extended.findLast((each) => nameOf(each) === 'idle_timeout')
  return option === undefined ? 0 : parseSeconds(argumentOf(option))
}

/**
 * The TCP addresses to listen on. As in memcached, `-s` and `-p 0` disable TCP despite any `-l`.
 * A member of a cluster needs TCP, so it keeps `-l`.
 * @throws Error if clients would have no way to connect.
 */
export function tcpAddresses({ port, listen, unixSocket, join }: ServeFlags): Address[] {
  if (unixSocket !== undefined && !(join && listen)) return []
  if (port === 0) throw new Error('-p 0 disables TCP: add -s with a Unix socket, or choose a port')
  const all = (listen ?? [{ host: STANDALONE.host }]).map((each) => ({ port, ...each }))
  // A socket on `::` accepts IPv4 too, so no other socket can bind its port.
  const isCovered = (one: Address, at: number) =>
    all.some(({ host, port }, otherAt) => {
      return port === one.port && (host === one.host ? otherAt < at : host === '::')
    })
  return all.filter((one, at) => !isCovered(one, at))
}

function parseInterfaces(text: string, before: readonly Interface[] = []): Interface[] {
  const words = text.split(/[,;\s]+/).filter(Boolean)
  if (words.length === 0) throw new InvalidArgumentError('an address is like 127.0.0.1.')
  return [...before, ...words.map(parseInterface)]
}

function parseInterface(word: string): Interface {
  if (/^(notls|btls|mtls|tag\[|proto\[)/.test(word) && word.includes(':')) {
    throw new InvalidArgumentError('all addresses have the same settings: remove the prefix.')
  }
  const address = splitAddress(word)
  const named = address?.host ?? parseHost(word)
  const host = named === '*' ? '0.0.0.0' : named
  // One colon cannot be an IPv6 address.
  if (host.includes('#') || (!address && /^[^:]*:[^:]*$|\]/.test(host))) {
    throw new InvalidArgumentError('an address is like 10.0.0.8, 10.0.0.8:11211 or [::1]:11211.')
  }
  return address ? { host, port: parsePort(address.port) } : { host }
}

/** Splits lists, so that one value, such as a variable's, can name several prefixes. */
export function parsePrefixes(text: string, before: readonly string[] = []): string[] {
  const words = text.split(/[,\s]+/).filter(Boolean)
  if (words.length === 0) throw new InvalidArgumentError('a prefix is like session:.')
  const texts = [...before, ...words]
  try {
    parsePrefixList(texts)
  } catch (error) {
    throw new InvalidArgumentError(`${(error as Error).message}.`)
  }
  return texts
}

function parseMemory(text: string): number {
  const bytes = parseCapacity(/^[\d.]+$/.test(text.trim()) ? `${text.trim()}m` : text)
  if (bytes < MIB) throw new InvalidArgumentError('at least 1 megabyte.')
  return bytes
}

/** Like memcached, this accepts any text. Without a positive number, the default applies. */
function parseBacklog(text: string): number {
  const count = Number.parseInt(text, 10)
  return count > 0 ? Math.min(count, 2 ** 31 - 1) : BACKLOG
}

function parseMask(text: string): number {
  if (!/^0*[0-7]{1,3}$/.test(text)) throw new InvalidArgumentError('a mode is octal, like 770.')
  return Number.parseInt(text, 8)
}

function parseUdpPort(text: string): number {
  if (text.trim() === '0') return 0
  throw new InvalidArgumentError('UDP is not supported: use -U 0, and connect clients over TCP.')
}

function parseExtended(text: string, before: readonly string[] = []): string[] {
  const options = text.split(/[,\s]+/).filter(Boolean)
  for (const option of options) {
    const name = nameOf(option)
    if (name === 'idle_timeout') parseSeconds(argumentOf(option))
    else if (!IGNORED_EXTENDED.test(name)) {
      const [, advice = 'remove it'] = REFUSED_EXTENDED.find(([each]) => each.test(name)) ?? []
      throw new InvalidArgumentError(`${name} is not supported: ${advice}.`)
    }
  }
  return [...before, ...options]
}

function nameOf(option: string): string {
  return option.split('=')[0] ?? ''
}

function argumentOf(option: string): string {
  return option.slice(nameOf(option).length + 1)
}

/** The syntax and the meaning of memcached's options, including those that `serve` ignores or refuses. Pure. */

import { InvalidArgumentError, Option } from 'commander'
import type { Address } from '../io/io.ts'
import { BACKLOG, splitAddress } from '../io/io.ts'
import { MIB } from '../protocol/bytes.ts'
import { STANDALONE } from './defaults.ts'
import { parseCapacity, parseHost, parsePort, parseSeconds } from './values.ts'

/** A value of `-l`. Without a port, that of `-p` applies. */
export interface Interface {
  readonly host: string
  readonly port?: number
}

interface ExtendedFlags {
  readonly extended?: readonly string[]
}

interface ListenFlags {
  readonly cport: number
  readonly listen?: readonly Interface[]
  readonly socket?: string
  readonly join?: readonly Address[]
}

/** Tuning options of memcached that have no counterpart. */
export const TUNING_FLAGS = [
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
export const REFUSED_FLAGS: Readonly<Record<string, string>> = {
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

/** The given options that have no effect, such as `-t` and `-o modern`. */
export function ignoredOptions(flags: ExtendedFlags): string[] {
  const given = TUNING_FLAGS.map((each) => new Option(each)).filter(
    (option) => option.attributeName() in flags,
  )
  const extended = flags.extended?.filter((each) => IGNORED_EXTENDED.test(nameOf(each))) ?? []
  return [...given.map(({ short }) => short ?? ''), ...extended.map((each) => `-o ${each}`)]
}

/** 0 for never. */
export function idleTimeoutS({ extended = [] }: ExtendedFlags): number {
  const option = extended.findLast((each) => nameOf(each) === 'idle_timeout')
  return option === undefined ? 0 : parseSeconds(argumentOf(option))
}

/**
 * The TCP addresses to listen on. As in memcached, `-s` and `-p 0` disable TCP despite any `-l`.
 * A member of a cluster needs TCP, so it keeps `-l`.
 * @throws Error if clients would have no way to connect.
 */
export function tcpAddresses({ cport: port, listen, socket, join }: ListenFlags): Address[] {
  if (socket !== undefined && !(join && listen)) return []
  if (port === 0) throw new Error('-p 0 disables TCP: add -s with a Unix socket, or choose a port')
  const all = (listen ?? [{ host: STANDALONE.host }]).map((each) => ({ port, ...each }))
  // A socket on `::` accepts IPv4 too, so no other socket can bind its port.
  const isCovered = (one: Address, at: number) =>
    all.some(({ host, port }, otherAt) => {
      return port === one.port && (host === one.host ? otherAt < at : host === '::')
    })
  return all.filter((one, at) => !isCovered(one, at))
}

export function parseInterfaces(text: string, before: readonly Interface[] = []): Interface[] {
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

export function parseMemory(text: string): number {
  const bytes = parseCapacity(/^[\d.]+$/.test(text.trim()) ? `${text.trim()}m` : text)
  if (bytes < MIB) throw new InvalidArgumentError('at least 1 megabyte.')
  return bytes
}

/** Like memcached, this accepts any text. Without a positive number, the default applies. */
export function parseBacklog(text: string): number {
  const count = Number.parseInt(text, 10)
  return count > 0 ? Math.min(count, 2 ** 31 - 1) : BACKLOG
}

export function parseMask(text: string): number {
  if (!/^0*[0-7]{1,3}$/.test(text)) throw new InvalidArgumentError('a mode is octal, like 770.')
  return Number.parseInt(text, 8)
}

export function parseUdpPort(text: string): number {
  if (text.trim() === '0') return 0
  throw new InvalidArgumentError('UDP is not supported: use -U 0, and connect clients over TCP.')
}

export function parseExtended(text: string, before: readonly string[] = []): string[] {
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

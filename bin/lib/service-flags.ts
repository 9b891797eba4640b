import { type Command, Option } from 'commander'
import { CONNECTIONS_MAX } from '../../src/options/defaults.ts'
import {
  parseClientMemory,
  parseCount,
  parseHost,
  parseHttpPort,
  parseMode,
  parseNames,
  parsePort,
  parseSeconds,
  parseSocketPath,
} from '../../src/options/values.ts'

/** The default mode of a Unix socket, as in memcached. */
const SOCKET_MODE = 0o700

export const ALLOW_ANONYMOUS = [
  '--allow-anonymous',
  'serve without --auth-file even if all other servers require a login',
] as const
export const CLOSE_WHEN_ISOLATED = [
  '--close-when-isolated',
  'reset connections at data commands after 4 s without a leader, so that clients try another server',
] as const

export interface ClientsFlags {
  readonly maxConnections: number
  readonly idleTimeout: number
  readonly clientMemory?: number
  readonly socket?: string
  readonly socketMode: number
  readonly authFile?: string
  readonly allowAnonymous?: boolean
  readonly closeWhenIsolated?: boolean
  readonly enableShutdown?: boolean
  readonly verbose?: boolean
}

export const DERIVED_CLIENT_MEMORY = 'an eighth of the memory limit, from 32m to 256m'

export function clientMemoryOption(defaultText: string): Option {
  return new Option(
    '--client-memory <size>',
    `memory limit for in-flight requests and replies; near the limit, the connections using the most are paused (default: ${defaultText})`,
  ).argParser(parseClientMemory)
}

/** Adds the flags for client connections that servers and proxies share. */
export function addConnectionFlags(
  command: Command,
  socketHelp: string,
  clientMemoryDefault = DERIVED_CLIENT_MEMORY,
): Command {
  return command
    .option(
      '--max-connections <count>',
      'maximum number of client connections per process',
      parseCount,
      CONNECTIONS_MAX,
    )
    .addOption(clientMemoryOption(clientMemoryDefault))
    .option(
      '--idle-timeout <seconds>',
      'close client connections that are idle for this long; 0 for never',
      parseSeconds,
      0,
    )
    .option('--socket <path>', socketHelp, parseSocketPath)
    .addOption(
      new Option(
        '--socket-mode <mode>',
        'permissions of the Unix socket, in octal; connecting requires write permission',
      )
        .argParser(parseMode)
        .default(SOCKET_MODE, SOCKET_MODE.toString(8)),
    )
}

/** Adds the flags that say who may connect to a server, and what clients may do. */
export function addClientsFlags(command: Command, socketHelp: string): Command {
  return addConnectionFlags(command, socketHelp)
    .option(
      '--auth-file <path>',
      'require clients to log in: a file of user:password lines, or one written by raftcached passwd',
    )
    .option(...ALLOW_ANONYMOUS)
    .option(...CLOSE_WHEN_ISOLATED)
    .option('--enable-shutdown', 'allow clients to stop a server with the shutdown command')
    .option('--verbose', 'log debug messages, such as why a vote was granted or rejected')
}

export interface AddressFlags {
  readonly cip: string
  readonly cport: number
  readonly sip: string
  readonly sport: number
  readonly advertiseCip?: string
  readonly advertiseSip?: string
}

export function addAddressFlags(command: Command): Command {
  return command
    .option('--cip <host>', 'address for clients (TCP)', parseHost, '127.0.0.1')
    .option('--cport <port>', 'port for clients (TCP)', parsePort, 7001)
    .option('--sip <host>', 'address for peers (TCP and UDP)', parseHost, '127.0.0.1')
    .option('--sport <port>', 'port for peers (TCP and UDP)', parsePort, 6001)
    .option(
      '--advertise-cip <host>',
      'address advertised to clients, if different from --cip',
      parseHost,
    )
    .option(
      '--advertise-sip <host>',
      'address advertised to peers, if different from --sip',
      parseHost,
    )
}

export function addHttpFlags(command: Command, usual: string): Command {
  return command
    .option('--hport <port>', `port for HTTP; 0 disables HTTP (default: ${usual})`, parseHttpPort)
    .option(
      '--http-host <list>',
      'host names to accept in HTTP requests, in addition to those the cluster knows',
      parseNames,
    )
}

import { type Command, Option } from 'commander'
import { CONNECTIONS_MAX } from '../../src/server/server.ts'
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
} from './flags.ts'

/** The mode of a Unix socket, unless another one is given: as of memcached. */
const SOCKET_MODE = 0o700

export interface ClientsFlags {
  readonly maxConnections: number
  readonly idleTimeout: number
  readonly clientMemory?: number
  readonly socket?: string
  readonly socketMode: number
  readonly authFile?: string
  readonly allowAnonymous?: boolean
  readonly enableShutdown?: boolean
  readonly verbose?: boolean
}

/** Adds the flags that say who may connect to a server, and what clients may do. */
export function addClientsFlags(command: Command, socketHelp: string): Command {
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
    .option(
      '--allow-anonymous',
      'serve without --auth-file even if all other servers require a login',
    )
    .option('--enable-shutdown', "a client's shutdown command stops the server it is sent to")
    .option('--verbose', 'servers log more, such as why they give or refuse a vote')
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
      'what clients are told, where it differs from --cip',
      parseHost,
    )
    .option('--advertise-sip <host>', 'what peers are told, where it differs from --sip', parseHost)
}

export function addHttpFlags(command: Command, usual: string): Command {
  return command
    .option('--hport <port>', `port for HTTP; 0 for none (default: ${usual})`, parseHttpPort)
    .option(
      '--http-host <list>',
      'names by which it is reached over HTTP, besides those that the cluster knows',
      parseNames,
    )
}

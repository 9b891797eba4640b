/** Lets a Unix socket stand where a TCP address is expected. */
import type { Address, Io } from './io.ts'

const UNIX = 'unix:'
const UNUSED_PORT = 11_211

/** Stands for a Unix socket where a host and a port are required. The port is never used. */
export function socketAddress(path: string): Address {
  return { host: UNIX + encodeURI(path), port: UNUSED_PORT }
}

/** The inverse of `socketAddress`; null for a TCP address. */
export function socketPathOf({ host }: Address): string | null {
  return host.startsWith(UNIX) ? decodeURI(host.slice(UNIX.length)) : null
}

/**
 * If `server` is a Unix socket, returns an Io whose connections all go there. An address in a
 * server's reply therefore never selects a local socket.
 */
export function throughSocket(io: Io, server: Address | undefined): Io {
  if (!server?.host.startsWith(UNIX)) return io
  const { network } = io
  const socket = { host: decodeURI(server.host), port: 0 }
  const connect: Io['network']['connect'] = (_, handler) => network.connect(socket, handler)
  return { ...io, network: { ...network, connect } }
}

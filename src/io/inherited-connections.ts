/**
 * Client connections that the previous process has left with the service manager. Each is passed to the
 * listener that would accept it now, and so meets this process's TLS setting, logins and limits.
 */
import net from 'node:net'
import { covers } from './endpoints.ts'

/** Each with the path of its Unix socket, if that is known. They do not read. */
const waiting = new Map<net.Socket, string | undefined>()

export function inheritConnection(fd: number, path: string | undefined): void {
  const options = { fd, allowHalfOpen: true, manualStart: true }
  waiting.set(
    new net.Socket(options).on('error', () => {}),
    path,
  )
}

export function hasInheritedConnections(): boolean {
  return waiting.size > 0
}

/** @param path Given if the server listens at a Unix socket. */
export function acceptInherited(server: net.Server, path?: string): void {
  for (const [socket, socketPath] of waiting) {
    // The path is unknown if the client is in another network namespace, as in a container.
    const isAtPath = socket.localPort === undefined && (socketPath ?? path) === path
    if (!(path === undefined ? isAtAddressOf(server, socket) : isAtPath)) continue
    waiting.delete(socket)
    server.emit('connection', socket)
  }
}

/** Closes the connections that no listener has accepted, even if the service manager still has them. */
export function closeInherited(): void {
  for (const socket of waiting.keys()) socket.destroySoon()
  waiting.clear()
}

function isAtAddressOf(server: net.Server, { localAddress = '', localPort }: net.Socket): boolean {
  const { address, port } = server.address() as net.AddressInfo
  // A listener at :: may be limited to IPv6. If it is not, its IPv4 clients have mapped addresses.
  const isSameFamily = net.isIP(address) === net.isIP(localAddress)
  return port === localPort && isSameFamily && covers(address, localAddress)
}

/**
 * Client connections that the previous process has left with the service manager. Each is passed to the
 * listener that would accept it now, and so meets this process's TLS setting, logins and limits.
 */
import net from 'node:net'
import { readQueue } from './connection-queues.ts'
import { covers } from './endpoints.ts'

/** The connections without a listener, each with the path of its Unix socket. They do not read. */
const waiting = new Map<net.Socket, string | undefined>()
/** Each with the path of its Unix socket. */
const listeners = new Map<net.Server, string | undefined>()
/** The queues are read only once this process accepts clients. Until then, another process can take its place. */
const unreadFds: number[] = []
const queues = new Set<net.Socket>()
let onQueuesEnded: (error?: unknown) => void = () => {}
let areAllListening = false

/** See connection-queues.ts. */
export function inheritQueue(fd: number): void {
  unreadFds.push(fd)
}

/** @param callback Is called once all queues are empty and have lost their senders, or cannot be read. */
export function whenQueuesEnd(callback: (error?: unknown) => void): void {
  onQueuesEnded = callback
}

/** @param path Given if the server listens at a Unix socket. */
export function acceptInherited(server: net.Server, path?: string): void {
  if (waiting.size + unreadFds.length + queues.size === 0) return
  listeners.set(server, path)
  for (const [socket, socketPath] of waiting)
    if (deliver(socket, socketPath)) waiting.delete(socket)
}

/** Call it once an inherited socket listens. A member opens its peer port earlier. */
export function readQueues(): void {
  try {
    for (const fd of unreadFds.splice(0)) startReading(fd)
  } catch (error) {
    onQueuesEnded(error)
  }
}

/** Leaves the connections that are still queued to the next process. */
export function stopInheriting(): void {
  unreadFds.length = 0
  for (const queue of queues) queue.destroy()
}

/** From now on, closes the connections that no listener accepts, even if the service manager still has them. */
export function closeInherited(): void {
  areAllListening = true
  for (const socket of waiting.keys()) socket.destroySoon()
  waiting.clear()
}

function startReading(fd: number): void {
  const queue = readQueue(fd, add)
  queues.add(queue)
  queue.once('end', () => {
    queues.delete(queue)
    if (queues.size === 0) onQueuesEnded()
  })
}

function add(handle: object, path: string | undefined): void {
  const options = { handle, allowHalfOpen: true, manualStart: true }
  const socket = new net.Socket(options as net.SocketConstructorOpts).on('error', () => {})
  if (deliver(socket, path)) return
  if (areAllListening) socket.destroySoon()
  else waiting.set(socket, path)
}

/** @returns false if no listener would accept the connection. */
function deliver(socket: net.Socket, socketPath: string | undefined): boolean {
  for (const [server, path] of listeners) {
    if (!server.listening) continue
    if (path === undefined ? isAtAddressOf(server, socket) : socketPath === path)
      return server.emit('connection', socket)
  }
  return false
}

function isAtAddressOf(server: net.Server, { localAddress = '', localPort }: net.Socket): boolean {
  const { address, port } = server.address() as net.AddressInfo
  // A listener at :: may be limited to IPv6. If it is not, its IPv4 clients have mapped addresses.
  const isSameFamily = net.isIP(address) === net.isIP(localAddress)
  return port === localPort && isSameFamily && covers(address, localAddress)
}

/**
 * Listening sockets that a service manager has passed to this process, as in sd_listen_fds(3). The
 * manager keeps them open, so connections wait in their backlog until the process accepts them.
 */
import fs from 'node:fs'
import net from 'node:net'
import { inheritQueue } from './inherited-connections.ts'
import type { Address } from './io.ts'

export const FIRST_FD = 3
/** The name under which the service manager stores the queues of client connections. */
export const CONNECTION_NAME = 'raftcached-client'
/** Linux lowers this to its own limit. */
const BACKLOG = 65_535
const UNIX_SOCKETS = '/proc/self/net/unix'

export interface InheritedSockets {
  readonly addresses: readonly Address[]
  /** The path of the Unix socket, if there is one. */
  readonly path: string | undefined
}

/** By `host port` or by path. A socket only holds its descriptor, and neither reads nor accepts. */
const unused = new Map<string, net.Socket>()

/**
 * From now on, listening at one of these addresses uses the inherited socket.
 * @returns null if there are none.
 * @throws Error if they are not suitable.
 */
export function inheritSockets(): InheritedSockets | null {
  const { LISTEN_PID: pid, LISTEN_FDS: count, LISTEN_FDNAMES: nameList = '' } = process.env
  if (pid !== String(process.pid) || !(Number(count) > 0)) return null
  for (const name of ['LISTEN_PID', 'LISTEN_FDS', 'LISTEN_FDNAMES']) delete process.env[name]
  const addresses: Address[] = []
  const paths: string[] = []
  const names = nameList.split(':')
  const pathsByInode = unixSocketPaths()
  const pathOf = (fd: number): string | undefined => pathsByInode.get(fs.fstatSync(fd).ino)
  for (let fd = FIRST_FD; fd < FIRST_FD + Number(count); fd++) {
    if (names[fd - FIRST_FD] === CONNECTION_NAME) {
      inheritQueue(fd)
      continue
    }
    const socket = openSocket(fd)
    const { address: host, port } = socket.address() as Partial<net.AddressInfo>
    if (host !== undefined && port !== undefined) {
      addresses.push({ host, port })
      unused.set(`${host} ${port}`, socket)
    } else {
      const path = pathOf(fd)
      if (!path)
        throw new Error(
          `the inherited Unix socket ${fd} has no path: give ListenStream= an absolute path`,
        )
      paths.push(path)
      unused.set(path, socket)
    }
  }
  if (paths.length > 1)
    throw new Error(`${paths.length} Unix sockets were passed: pass at most one`)
  return unused.size > 0 ? { addresses, path: paths[0] } : null
}

export function isInherited(address: Address | string): boolean {
  return unused.has(keyOf(address))
}

/** Makes the server accept on an inherited socket. Closing it leaves a Unix socket's file alone. */
export function listenOnInherited(server: net.Server, address: Address | string): Promise<void> {
  const socket = unused.get(keyOf(address))
  unused.delete(keyOf(address))
  return new Promise((resolve, reject) => {
    // Keep the handler: later errors come from clients that disconnected before being accepted.
    server.on('error', reject).listen(socket, BACKLOG, resolve)
  })
}

function keyOf(address: Address | string): string {
  return typeof address === 'string' ? address : `${address.host} ${address.port}`
}

function openSocket(fd: number): net.Socket {
  const advice = 'use ListenStream= with Accept=no'
  let socket: net.Socket
  try {
    if (!fs.fstatSync(fd).isSocket()) throw new Error('not a socket')
    socket = new net.Socket({ fd, readable: false, writable: false })
  } catch (cause) {
    throw new Error(`the inherited descriptor ${fd} is not a stream socket: ${advice}`, { cause })
  }
  if (socket.remotePort === undefined) return socket
  throw new Error(`the inherited descriptor ${fd} is a connection: ${advice}`)
}

/** Node.js does not report the path of a Unix socket. That of a socket pair is empty. */
function unixSocketPaths(): Map<number, string> {
  const table = fs.existsSync(UNIX_SOCKETS) ? fs.readFileSync(UNIX_SOCKETS, 'utf8') : ''
  const rows = [...table.matchAll(/^(?:\S+ +){6}(\d+)(?: (\/.*))?$/gm)]
  return new Map(rows.map(([, inode, path = '']) => [Number(inode), path]))
}

/** How commands find the server of raftcached-serve.service, whatever its address. */
import fs from 'node:fs'
import { explain } from '../../src/admin/explain.ts'
import { type Address, addressText, type SocketFile, splitAddress } from '../../src/io/io.ts'
import type { Logger } from '../../src/io/logger.ts'
import { socketAddress } from '../../src/io/unix-address.ts'

const RUNTIME_DIRECTORY = '/run/raftcached-serve'
/** One line: a TCP address, or the path of a Unix socket. */
const ADDRESS_FILE = `${RUNTIME_DIRECTORY}/address`
const LOOPBACK: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '::': '::1' }

/** Exists if the server has no TCP address, because the applications' socket may be closed to the backups. */
export const ADMIN_SOCKET: SocketFile = { path: `${RUNTIME_DIRECTORY}/socket`, mode: 0o700 }

export const isLocalService =
  process.env.RUNTIME_DIRECTORY?.split(':').includes(RUNTIME_DIRECTORY) === true

/** A TCP address, or the path of a Unix socket. */
export type ListenPoint = Address | string

/** @param text As in `ListenStream=`. */
export function parseListener(text: string): ListenPoint {
  if (text.startsWith('/')) return text
  const address = splitAddress(text)
  if (!address) throw new Error(`${text} is neither a TCP address nor the path of a socket`)
  return { host: address.host, port: Number(address.port) }
}

export function listenerText(listener: ListenPoint): string {
  return typeof listener === 'string' ? listener : addressText(listener)
}

/** The address at which this machine reaches a listener. */
export function dialAddress(listener: ListenPoint): Address {
  if (typeof listener === 'string') return socketAddress(listener)
  return { host: LOOPBACK[listener.host] ?? listener.host, port: listener.port }
}

/** systemd removes the file when the service stops. */
export function publishAddress(logger: Logger, listener: ListenPoint): void {
  try {
    fs.writeFileSync(ADDRESS_FILE, `${listenerText(listener)}\n`)
    fs.chmodSync(ADDRESS_FILE, 0o644)
  } catch (error) {
    logger.warn({}, `commands will need --server: ${explain(error)}`)
  }
}

/** null unless the service runs. */
export function localServiceAddress(): Address | null {
  if (mayAccess(ADMIN_SOCKET.path, fs.constants.W_OK)) return socketAddress(ADMIN_SOCKET.path)
  const text = mayAccess(ADDRESS_FILE, fs.constants.R_OK)
    ? fs.readFileSync(ADDRESS_FILE, 'utf8')
    : ''
  return text === '' ? null : dialAddress(parseListener(text.trimEnd()))
}

function mayAccess(path: string, mode: number): boolean {
  try {
    fs.accessSync(path, mode)
    return true
  } catch {
    return false
  }
}

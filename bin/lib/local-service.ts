/** How commands find the server of raftcached-serve.service, whatever its address. */
import fs from 'node:fs'
import { explain } from '../../src/admin/explain.ts'
import type { Address, SocketFile } from '../../src/io/io.ts'
import type { ListenPoint } from '../../src/io/listen-points.ts'
import { dialAddress, listenerText, parseListener } from '../../src/io/listen-points.ts'
import type { Logger } from '../../src/io/logger.ts'
import { socketAddress } from '../../src/io/unix-address.ts'

const RUNTIME_DIRECTORY = '/run/raftcached-serve'
/** One line: a TCP address, or the path of a Unix socket. */
const ADDRESS_FILE = `${RUNTIME_DIRECTORY}/address`

/** Exists if the server has no TCP address, because the applications' socket may be closed to the backups. */
export const ADMIN_SOCKET: SocketFile = { path: `${RUNTIME_DIRECTORY}/socket`, mode: 0o700 }

export const isLocalService =
  process.env.RUNTIME_DIRECTORY?.split(':').includes(RUNTIME_DIRECTORY) === true

/** systemd removes the file when the service stops. */
export function publishAddress(logger: Pick<Logger, 'warn'>, listener: ListenPoint): void {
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

/** The files in which a takeover leaves its settings. */
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { replaceFile } from '../../../src/io/replace-file.ts'
import { io } from '../../lib/io.ts'
import { SOCKET } from './systemd.ts'

export const ENVIRONMENT_FILE = '/etc/raftcached/serve.env'
export const SOCKET_DROP_IN = `/etc/systemd/system/${SOCKET}.d/takeover.conf`
/** The version of memcached.conf whose addresses the socket has. */
export const APPLIED_CONFIG = '/etc/raftcached/memcached.conf.applied'

export function readText(path: string): string | null {
  return existsSync(path) ? readFileSync(path, 'utf8') : null
}

/** @param text null removes the file. */
export async function writeText(path: string, text: string | Buffer | null): Promise<void> {
  if (text === null) return rmSync(path, { force: true })
  try {
    mkdirSync(dirname(path), { recursive: true })
    await replaceFile(io.disk, dirname(path), basename(path), [Buffer.from(text)])
  } catch (error) {
    rmSync(`${path}.tmp`, { force: true })
    const { code } = error as NodeJS.ErrnoException
    throw new Error(`${path} can't be written (${code}): check that its disk has room`)
  }
}

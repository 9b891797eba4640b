/** A memcached on a private socket, whose items are in a file. A warm restart takes them to the real port. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { sleep } from '../../../src/io/io.ts'
import { defaultsOf } from '../../../src/options/table.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import type { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import type { SlabLayout } from '../../../src/transfer/memcached/slabs.ts'
import { io } from '../../lib/io.ts'
import { idOf } from '../serve/process.ts'
import { readText } from './files.ts'
import {
  awaitMemcached,
  CONFIG_FILE,
  type MemcachedConfig,
  memcachedAt,
  WRAPPER,
} from './memcached.ts'
import { runProgram, STAGED_MEMCACHED, stopTemporary } from './systemd.ts'
import { MEMORY_DIRECTORY, say, type Takeover, WORK_DIRECTORY } from './takeover.ts'

const MEMORY_FILE = `${MEMORY_DIRECTORY}/items`
const PRIVATE_SOCKET = `${MEMORY_DIRECTORY}/socket`
/** Room for a page in each of at most 63 classes, and for the file's metadata. */
const EXTRA_BYTES = 65 * MIB
/** memcached's clock ticks are not exact. */
const MARGIN_MS = 20

export interface StagedMemcached {
  readonly peer: MemcachedPeer
  /** The path of the configuration for the warm restart. */
  readonly warmConfig: string
}

export async function stageMemcached(
  takeover: Takeover,
  config: MemcachedConfig,
): Promise<StagedMemcached> {
  // A file system of its own: memcached would crash if its file could not grow to the limit.
  const bytes = (config.memoryLimit ?? defaultsOf('serve').memoryLimit) + EXTRA_BYTES
  const options = `size=${bytes},mode=700,uid=${idOf('-u', config.user ?? 'root')}`
  mkdirSync(MEMORY_DIRECTORY)
  await runProgram('mount', '-t', 'tmpfs', '-o', options, 'tmpfs', MEMORY_DIRECTORY)
  // With a memory file, each class takes a page in advance. A plain start tells how many there are.
  const { chunkSizes, pageCount } = (await start(takeover, 'SIGKILL')).slabs as SlabLayout
  await stopTemporary(STAGED_MEMCACHED)
  say(
    `  until its next restart, it has ${chunkSizes.length} MiB more than -m, which it sets aside at once`,
  )
  const lines = [`-m ${pageCount + chunkSizes.length}`, `-e ${MEMORY_FILE}`]
  return {
    peer: await start(takeover, 'SIGUSR1', ...lines),
    warmConfig: writeConfig('warm', lines),
  }
}

/** memcached rejects the file in the second in which it was saved. @throws Error if it was not saved. */
export async function awaitMemoryFile(): Promise<void> {
  await stopTemporary(STAGED_MEMCACHED)
  const [, stoppedS] = /^Kstop_time (\d+)$/m.exec(readText(`${MEMORY_FILE}.meta`) ?? '') ?? []
  if (!stoppedS) throw new Error('memcached has not saved its items')
  const waitMs = 1_000 * (Number(stoppedS) + 1) - io.clock.wallMs()
  if (waitMs > 1_000) throw new Error('the clock was set back, so memcached would reject its items')
  await sleep(io.timers, Math.max(0, waitMs + MARGIN_MS))
}

async function start(
  takeover: Takeover,
  stopSignal: NodeJS.Signals,
  ...lines: string[]
): Promise<MemcachedPeer> {
  const config = writeConfig('staged', [
    ...lines,
    `-s ${PRIVATE_SOCKET}`,
    `-P ${MEMORY_DIRECTORY}/pid`,
  ])
  const flags = [
    '--collect',
    `--unit=${STAGED_MEMCACHED}`,
    `--property=KillSignal=${stopSignal}`,
    '--property=SuccessExitStatus=SIGKILL',
  ]
  await runProgram('systemd-run', ...flags, WRAPPER, config)
  const peer = memcachedAt(takeover, PRIVATE_SOCKET)
  await awaitMemcached(peer).catch(() => {
    throw new Error(`memcached cannot start: see journalctl --unit ${STAGED_MEMCACHED}`)
  })
  return peer
}

/** @returns the path of a copy of memcached's configuration, with these lines added. */
function writeConfig(name: string, lines: readonly string[]): string {
  const path = `${WORK_DIRECTORY}/${name}.conf`
  const added = Buffer.from(['', ...lines, ''].join('\n'))
  writeFileSync(path, Buffer.concat([readFileSync(CONFIG_FILE), added]), { mode: 0o600 })
  return path
}

/** A memcached on a private socket, whose items are in a file. A warm restart takes them to the real port. */
import { sleep } from '../io/io.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { defaultsOf } from '../options/table.ts'
import { MIB, NO_BYTES } from '../protocol/bytes.ts'
import type { MemcachedPeer } from '../transfer/memcached/peer.ts'
import type { SlabLayout } from '../transfer/memcached/slabs.ts'
import { awaitMemcached } from './memcached.ts'
import {
  CONFIG_FILE,
  MEMORY_DIRECTORY,
  STAGED_MEMCACHED,
  WORK_DIRECTORY,
  WRAPPER,
} from './names.ts'
import type { ProcedureRun } from './run.ts'
import type { MemcachedConfig } from './service-options.ts'
import { makeWorkDirectory } from './temporaries.ts'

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
  run: ProcedureRun,
  config: MemcachedConfig,
): Promise<StagedMemcached> {
  const { host, operator } = run
  // A file system of its own: memcached would crash if its file could not grow to the limit.
  const bytes = (config.memoryLimit ?? defaultsOf('serve').memoryLimit) + EXTRA_BYTES
  const { uid } = await host.userIds(config.user ?? 'root')
  await makeWorkDirectory(host)
  await host.makeDirectory(MEMORY_DIRECTORY, 0o700)
  await host.mountMemory(MEMORY_DIRECTORY, bytes, uid)
  // With a memory file, each class takes a page in advance. A plain start tells how many there are.
  const { chunkSizes, pageCount } = (await start(run, 'SIGKILL')).slabs as SlabLayout
  await host.stop(STAGED_MEMCACHED)
  operator.say(`  until its next restart, memcached uses ${chunkSizes.length} MiB more than -m`)
  const lines = [`-m ${pageCount + chunkSizes.length}`, `-e ${MEMORY_FILE}`]
  return {
    peer: await start(run, 'SIGUSR1', ...lines),
    warmConfig: await writeConfig(host, 'warm', lines),
  }
}

/** memcached rejects the file in the second in which it was saved. @throws Error if it was not saved. */
export async function awaitMemoryFile(host: ServiceHost): Promise<void> {
  await host.stop(STAGED_MEMCACHED)
  const [, stoppedS] =
    /^Kstop_time (\d+)$/m.exec((await host.readFile(`${MEMORY_FILE}.meta`))?.toString() ?? '') ?? []
  if (!stoppedS) throw new Error('memcached has not saved its items')
  const waitMs = 1_000 * (Number(stoppedS) + 1) - host.io.clock.wallMs()
  if (waitMs > 1_000) throw new Error('the clock was set back, so memcached would reject its items')
  await sleep(host.io.timers, Math.max(0, waitMs + MARGIN_MS))
}

async function start(
  run: ProcedureRun,
  stopSignal: 'SIGKILL' | 'SIGUSR1',
  ...lines: string[]
): Promise<MemcachedPeer> {
  const config = await writeConfig(run.host, 'staged', [
    ...lines,
    `-s ${PRIVATE_SOCKET}`,
    `-P ${MEMORY_DIRECTORY}/pid`,
  ])
  await run.host.startTransient(STAGED_MEMCACHED, [WRAPPER, config], stopSignal)
  const peer = run.memcachedAt(PRIVATE_SOCKET)
  await awaitMemcached(run.io, peer).catch(() => {
    throw new Error(`memcached cannot start: see journalctl --unit ${STAGED_MEMCACHED}`)
  })
  return peer
}

/** @returns the path of a copy of memcached's configuration, with these lines added. */
async function writeConfig(
  host: ServiceHost,
  name: string,
  lines: readonly string[],
): Promise<string> {
  const path = `${WORK_DIRECTORY}/${name}.conf`
  const added = Buffer.from(['', ...lines, ''].join('\n'))
  await host.writeFile(path, Buffer.concat([(await host.readFile(CONFIG_FILE)) ?? NO_BYTES, added]))
  return path
}

/** Makes a follower fall behind, which a slow disk alone does only after 2 MiB of entries. */
import type { Replica } from '../../../../src/server/replica/replica.ts'
import type { ServerProcess } from './processes.ts'

/** Slows the disk down, as if the server had already applied as much ahead of that disk as it may. */
export function holdBack({ host, replica }: ServerProcess, syncMs = 30_000): void {
  const { log } = (replica as Replica).raft
  const takeCommitted = log.takeCommitted.bind(log)
  log.takeCommitted = (bytesMax) => takeCommitted(bytesMax, false)
  host.syncDelayMs = [syncMs, syncMs]
}

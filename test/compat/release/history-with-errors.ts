/** The clients' history during an upgrade, in which no request may be refused. */
import { expect } from 'vitest'
import { History, type Recorded } from '../../stress/torture/history.ts'
import { keysOf, storeItems, withClient } from '../../support/items.ts'
import type { Reply } from '../../support/text-client.ts'

/** Counts what clients heard in place of an answer, whatever numbers it names. */
export class HistoryWithErrors extends History {
  errors: Record<string, number> = {}

  get refusals(): string[] {
    return Object.keys(this.errors).filter((error) => error.startsWith('SERVER_ERROR'))
  }

  override end(entries: readonly Recorded[], reply: Reply | null, why = 'connection lost'): void {
    super.end(entries, reply, why)
    if (reply && !reply.line.startsWith('SERVER_ERROR')) return
    const error = (reply?.line ?? why).replace(/\d+/g, 'N')
    this.errors[error] = (this.errors[error] ?? 0) + 1
  }
}

/**
 * Marks items of every shard as stale, before the clients start. In every release, a server's first
 * stale item can fail an `mg` that is pipelined with a write (src/server/memcached/pinned-reads.ts).
 * That refusal is not caused by an upgrade.
 */
export async function markFirstStaleItems(port: number): Promise<void> {
  const keys = keysOf('stale:', 32)
  await storeItems(port, keys)
  await withClient(port, async (client) => {
    for (const key of keys) expect(await client.request(`md ${key} I\r\n`)).toBe('HD')
  })
}

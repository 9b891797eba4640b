/** Prepares the old process for an overlap, and chooses how the new process gets its data. */
import { explain } from '../../../src/admin/explain.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import { PEAK_BASE_BYTES } from '../../../src/server/limits/peak-memory.ts'

/** The memory of loaded items, relative to their size. */
const LOADED_FACTOR = 1.3

export interface OldProcess {
  readonly itemBytes: number
  readonly spareBytes: number
  /** Whether the other members are likely to serve the clients during the next start. */
  readonly willRelay: boolean
  readonly onRelay: (why: string) => void
  readonly transferLeadership: () => Promise<void>
  /** @throws Error if the snapshot cannot be written in time. */
  readonly writeSnapshot: () => Promise<void>
}

/**
 * A member prefers to preload too, because the other members may be restarting at the same moment.
 * @throws Error if the two processes cannot overlap.
 */
export async function prepareOverlap(old: OldProcess): Promise<'preload' | 'relay'> {
  const { spareBytes, willRelay } = old
  const preloadBytes = PEAK_BASE_BYTES + LOADED_FACTOR * old.itemBytes
  const neededBytes = willRelay ? PEAK_BASE_BYTES : preloadBytes
  if (neededBytes > spareBytes) {
    throw new Error(
      `a second process would need ${Math.ceil(neededBytes / MIB)} MiB of memory, and only ${Math.floor(spareBytes / MIB)} MiB are free`,
    )
  }
  // Clients wait for an election too, so that must not add to the pause of the handover.
  await old.transferLeadership()
  if (preloadBytes > spareBytes) {
    old.onRelay('a second copy of the items does not fit in memory')
    return 'relay'
  }
  try {
    await old.writeSnapshot()
    return 'preload'
  } catch (error) {
    if (!willRelay) throw error
    old.onRelay(explain(error))
    return 'relay'
  }
}

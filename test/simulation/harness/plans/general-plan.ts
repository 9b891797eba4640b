/** Draws the plan of a general seed: a cluster with load balancers, and any settings and clients. */
import type { Dice } from '../../../support/random.ts'
import type { Mix } from '../clients/workload.ts'
import { DISK_RESERVE_BYTES, REQUEST_TIMEOUT_MS, SLOWNESS } from '../clusters/processes.ts'
import { drawHardware, type Hardware, SEGMENT_BYTES_MAX } from '../environment/hardware.ts'
import { drawFaults } from './draw-faults.ts'
import { balanced, chosen, type Drawn, type Plan, type Setup, type Topology } from './plan.ts'

/** Mostly three, as in production; larger clusters cost more time and find few more bugs. */
const SERVER_COUNTS = [2, 3, 3, 3, 3, 4, 5, 5, 6, 7]
/** Slow syncs leave time to lose a fill after its reply has arrived. */
const CACHE_SYNC_MS = [5, 40] as const

export interface GeneralPlan extends Plan {
  readonly hardware: Hardware
  /** The commands, number and keys of the memcached clients. */
  readonly mix: Mix
  readonly clientCount: number
  readonly keys: readonly string[]
  /** The fraction of their connections that use the binary protocol. */
  readonly binaryRatio: number
  /** The size of the bulk writer's values. */
  readonly bulkBytes: number
}

export function drawGeneralPlan(dice: Dice): Drawn<GeneralPlan> {
  const topology = drawTopology(dice)
  const isSharded = topology.shards > 1
  const hardware = drawHardware(dice)
  const { valueBytesMax, moreRequestMs, diskBytes } = hardware
  const isSlow = moreRequestMs > 0
  const isSmall = diskBytes < Number.POSITIVE_INFINITY
  const isCacheMode = dice.chance(isSharded ? 0.5 : 0.2)
  const evicts = isCacheMode || dice.chance(isSharded ? 0.2 : 0.05)
  const memoryBytes = drawMemoryLimit(dice, evicts, isCacheMode)
  const isFull = memoryBytes < Number.POSITIVE_INFINITY
  const hasReaders = isSharded || dice.chance(0.5)
  const hasBulkWriter = isSmall || (!isFull && dice.chance(0.3))
  const bulkBytes = dice.pick([1, 1, 2_000, valueBytesMax])
  const hasMuchData = isSmall || (hasBulkWriter && bulkBytes > 10_000)
  const isOld = !isSharded && dice.chance(0.2)
  // A flush would reset the readers' counters, and in cache mode would leave the kept keys.
  const mix = hasReaders || isCacheMode || dice.chance(0.4) ? 'plain' : 'all'
  const counterCount = mix === 'all' ? dice.integer(0, 1) : 0
  const setup: Setup = {
    topology,
    timing: dice.chance(0.15) ? 'shipped' : 'slowed',
    features: chosen({
      // Readers confirm their reads only without a lease.
      leases: dice.chance(hasReaders ? 0.15 : 0.5),
      eviction: evicts,
      'cache mode': isCacheMode,
      'full store': isFull,
      'cluster key': dice.chance(1 / 3),
      'older version': isOld,
      'slow hardware': isSlow,
      'small disks': isSmall,
    }),
    settings: {
      limits: {
        memoryBytes,
        diskReserveBytes: isSmall ? Math.floor(diskBytes / 8) : DISK_RESERVE_BYTES,
      },
      requestTimeoutMs: REQUEST_TIMEOUT_MS + moreRequestMs,
      // When all disks are slow, the leader is often the slowest by chance.
      slowness: { ...SLOWNESS, lateMs: SLOWNESS.lateMs + moreRequestMs },
      evictAfterMs: isSlow ? 30_000 : dice.pick([4_000, 8_000, 30_000]),
      segmentBytes: dice.pick([1_000, 4_000, 16_000, SEGMENT_BYTES_MAX]),
      // A large snapshot in tiny chunks would take longer than a run.
      snapshotChunkBytes: dice.pick(hasMuchData ? [10_000, 100_000] : [100, 1_000, 100_000]),
      oldRatio: dice.pick(isOld ? [0.3, 0.5, 0.7] : [0]),
      scrubIntervalMs: dice.pick([1_000, 10_000, 1_000_000]),
      batchBytes: dice.pick([0, 500, 256 * 1024]),
    },
    clients: chosen({
      memcached: true,
      expiry: true,
      readers: hasReaders,
      cache: isCacheMode,
      'bulk writer': hasBulkWriter,
      library: dice.chance(0.5),
      watchers: dice.chance(0.4),
      'deep pipelines': !isFull && !isSmall && dice.chance(0.5),
    }),
    actions: chosen({ 'change of the lists': evicts }),
  }
  const randomCount = dice.chance(0.25) ? dice.pick([4, 8, 16]) : Number.POSITIVE_INFINITY
  return {
    ...setup,
    faults: drawFaults(dice, setup, { randomCount, meanMs: dice.integer(800, 3_000) }),
    hardware: isCacheMode && !isSlow ? { ...hardware, syncDelayMs: CACHE_SYNC_MS } : hardware,
    mix,
    clientCount: dice.integer(3, 8),
    keys: Array.from(
      { length: dice.integer(2, 6) },
      (_, at) => `${at < counterCount ? 'n' : 'k'}${at + 1}`,
    ),
    bulkBytes,
    binaryRatio: dice.chance(0.1) ? 1 : 0.3,
  }
}

function drawTopology(dice: Dice): Topology {
  const balancers = dice.chance(0.4) ? 2 : 1
  if (!dice.chance(1 / 8)) return balanced(dice.pick(SERVER_COUNTS), 1, balancers)
  const shards = dice.pick([2, 2, 3, 4])
  return balanced(shards * dice.integer(2, 3) + dice.integer(0, 1), shards, balancers)
}

function drawMemoryLimit(dice: Dice, evicts: boolean, isCacheMode: boolean): number {
  // Constant eviction would hide most old values.
  if (isCacheMode && dice.chance(0.7)) return Number.POSITIVE_INFINITY
  if (evicts) return dice.integer(600, 2_000)
  // Enough for only some of the two to six items.
  return dice.chance(0.2) ? dice.integer(150, 500) : Number.POSITIVE_INFINITY
}

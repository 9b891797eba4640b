/**
 * Draws the plans of the README's two deployments: one `raftcached serve`, and a token cluster.
 *
 * Both keep their sessions under `when-full evict`, mostly in cache mode. Half of the seeds have
 * exactly the shipped settings. All machines run the current version.
 */
import { defaultsOf } from '../../../../src/options/table.ts'
import { DEFAULT_LIMITS, DEFAULT_SLOWNESS } from '../../../../src/server/limits/capacity-rules.ts'
import { DEFAULT_TIMING } from '../../../../src/server/raft/raft.ts'
import { SNAPSHOT_CHUNK_BYTES } from '../../../../src/server/snapshots/snapshot-chunks.ts'
import type { Dice } from '../../../support/random.ts'
import { DISK_RESERVE_BYTES, type Settings } from '../clusters/processes.ts'
import { drawFaults } from '../plans/draw-faults.ts'
import { chosen, type Drawn, type Setup, STANDALONE, type Topology } from '../plans/plan.ts'
import { BREAKAGES, type Breakage } from './breakages.ts'
import type { SitePlan } from './site.ts'
import { STEPS, type StepName } from './steps.ts'

const FULL_BYTES = 32_000
const DEFAULT_FLAGS = defaultsOf('serve')

/** The defaults of `raftcached serve`. The type leaves no setting to the simulator's defaults. */
export const SHIPPED_SETTINGS: Settings = {
  limits: { ...DEFAULT_LIMITS, memoryBytes: DEFAULT_FLAGS.memoryLimit },
  requestTimeoutMs: DEFAULT_FLAGS.requestTimeout,
  evictAfterMs: DEFAULT_FLAGS.evictAfter,
  segmentBytes: DEFAULT_FLAGS.segmentBytes,
  scrubIntervalMs: DEFAULT_FLAGS.scrubInterval,
  connectionsMax: DEFAULT_FLAGS.maxConnections,
  snapshotChunkBytes: SNAPSHOT_CHUNK_BYTES,
  batchBytes: DEFAULT_TIMING.batchBytes,
  slowness: DEFAULT_SLOWNESS,
  oldRatio: 0,
}

export interface DeploymentPlan extends SitePlan {
  /** What the operator does, in order. */
  readonly steps: readonly StepName[]
  /** How one machine stays broken at the end. */
  readonly breakage: Breakage | null
}

export function drawStandalonePlan(dice: Dice): Drawn<DeploymentPlan> {
  return drawPlan(
    dice,
    STANDALONE,
    ['nothing', dice.pick(['outage', 'recovery', 'planned restarts']), 'nothing'],
    null,
  )
}

export function drawTokenPlan(dice: Dice): Drawn<DeploymentPlan> {
  const servers = dice.pick([1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 4, 5])
  const names = Object.keys(STEPS) as StepName[]
  const steps: StepName[] = []
  const startsOlder = servers === 3 && dice.chance(0.05)
  let count = servers
  for (let left = dice.integer(1, 3); left > 0; left--) {
    const name = dice.weighted(names.map((each) => [STEPS[each].weightAt(count), each] as const))
    steps.push(name)
    count = STEPS[name].countAfter?.(count) ?? count
  }
  steps.splice(dice.integer(0, steps.length), 0, 'nothing')
  if (startsOlder) steps.unshift('rolling upgrade')
  const isBroken = count > 2 && dice.chance(0.4)
  const breakage = isBroken ? dice.pick(Object.keys(BREAKAGES) as Breakage[]) : null
  return drawPlan(dice, { kind: 'token', servers, shards: 1, balancers: 0 }, steps, breakage)
}

function drawPlan(
  dice: Dice,
  topology: Topology,
  steps: readonly StepName[],
  breakage: Breakage | null,
): Drawn<DeploymentPlan> {
  const hasToken = topology.kind === 'token'
  const isShipped = dice.chance(0.5)
  const isFull = !isShipped && dice.chance(0.7)
  const isCacheMode = isShipped || dice.chance(0.8)
  const isLossless = !steps.some((name) => STEPS[name].isLossy)
  const isTimed = steps.some((name) => STEPS[name].isTimed)
  const hasLeases = hasToken && !isShipped && dice.chance(0.4)
  const isSlowed = hasToken && !isShipped && !isTimed && dice.chance(0.6)
  const cacheDraw = isCacheMode ? dice.between(0, 1) : 1
  const isPersisting = cacheDraw >= 0.35 && cacheDraw < 0.65
  const hasCacheLeases = hasToken && isCacheMode && !isShipped && !hasLeases && !isPersisting
  const drawn: Setup = {
    topology,
    timing: isSlowed ? 'slowed' : 'shipped',
    features: chosen({
      'shipped settings': isShipped,
      eviction: true,
      'when-full evict': true,
      'cache mode': isCacheMode,
      'volatile cache': cacheDraw < 0.65,
      'persistent sessions': isPersisting,
      'full store': isFull,
      'cluster key': hasToken,
      leases: hasLeases,
      'cache leases': hasCacheLeases,
      'held port': isShipped || !isFull,
    }),
    settings: isShipped ? SHIPPED_SETTINGS : drawSmallSettings(dice, isFull, isTimed),
    clients: chosen({
      traffic: true,
      logins: true,
      applications: isCacheMode,
      'steady readers': (hasLeases || hasCacheLeases) && isLossless,
      memcached: isLossless && dice.chance(0.5),
      expiry: isLossless && !isFull,
      'deep pipelines': isLossless && !isFull && dice.chance(0.4),
      crawler: isFull,
      'returning users': isFull && dice.chance(0.5),
    }),
    actions: [
      ...new Set(steps.filter((name) => name !== 'nothing')),
      ...chosen({ flush: isCacheMode && dice.chance(0.3) }),
    ],
  }
  const setup = dice.chance(0.15) ? onLowDisks(drawn) : drawn
  return {
    ...setup,
    faults: drawFaults(dice, setup, {
      meanMs: dice.pick([300, 700, 1_500]),
      randomCount: dice.pick([2, 4, 8, 16]),
      aimedRatio: 0.5,
    }),
    steps,
    faultsMs: dice.pick([2_000, 3_000, 6_000]),
    syncMsMax: dice.pick([3, 15, 40]),
    pauseMsMax: dice.pick([200, 600, 600]),
    depths: dice.pick([[1], [1, 1, 2, 4], [1, 4, 8]]),
    breakage,
  }
}

/** Small limits make evictions, compactions, snapshots and removals happen within seconds. */
function drawSmallSettings(dice: Dice, isFull: boolean, isTimed: boolean): Setup['settings'] {
  const { requestTimeoutMs, evictAfterMs } = SHIPPED_SETTINGS
  return {
    limits: {
      memoryBytes: isFull ? FULL_BYTES : Number.POSITIVE_INFINITY,
      diskReserveBytes: DISK_RESERVE_BYTES,
    },
    segmentBytes: dice.pick([4_000, 4_000, 16_000, 16_000, 100_000]),
    snapshotChunkBytes: dice.pick([2_000, 100_000]),
    evictAfterMs: dice.pick([4_000, 4_000, 8_000]),
    ...(isTimed && { requestTimeoutMs, evictAfterMs }),
  }
}

/** The servers have the default reserve, and other programs have left them little space. */
function onLowDisks(setup: Setup): Setup {
  const limits = { ...DEFAULT_LIMITS, ...setup.settings.limits, diskReserveBytes: null }
  return {
    ...setup,
    features: [...setup.features, 'low disks'],
    settings: { ...setup.settings, limits },
  }
}

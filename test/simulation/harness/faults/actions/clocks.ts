/** Faults of the machines' clocks. */
import { hasLeases } from '../../plans/plan.ts'
import type { FaultAction } from '../context.ts'
import type { Strike } from './targets.ts'

/** Maximum clock drift in either direction; with leases, it stays within their safety margin. */
const DRIFT_MAX = 0.1
export const LEASE_DRIFT_MAX = 0.049
/** Longer than any suspend, which a backward clock jump could otherwise hide. */
const JUMP_MS = [10_000, 3_600_000] as const
const SET_MS = [10_000, 8 * 3_600_000] as const

export const drift: Strike = ({ world, setup }, { host }) => {
  const driftMax = hasLeases(setup) ? LEASE_DRIFT_MAX : DRIFT_MAX
  const share = world.chance(0.5) ? world.between(-1, 1) : world.pick([-1, 1])
  host.setClockRate(1 + share * driftMax)
}

export const jump: Strike = ({ world }, { host }) =>
  host.setWallClock(world.between(...JUMP_MS) * world.pick([-1, 1]))

/** Sets several machines' wall clocks forward or back by up to eight hours. */
export const setSeveral: FaultAction = ({ world, servers }) => {
  // Only a running machine can have its clock set.
  const running = world.shuffle(servers.filter(({ host }) => host.isUp))
  const ms = world.between(...SET_MS) * (world.chance(0.5) ? 1 : -1)
  const some = world.chance(0.5) ? running : running.slice(0, world.integer(1, running.length))
  for (const { host } of some) host.setWallClock(ms)
  return running.length > 0
}

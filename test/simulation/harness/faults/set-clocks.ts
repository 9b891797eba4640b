/** Sets several machines' wall clocks forward or back by up to eight hours. */
import type { Fault } from './context.ts'

const SET_MS = [10_000, 8 * 3_600_000] as const

export const setClocks: Fault = ({ world, servers }) => {
  // Only a running machine can have its clock set.
  const running = world.shuffle(servers.filter(({ host }) => host.isUp))
  const ms = world.between(...SET_MS) * (world.chance(0.5) ? 1 : -1)
  const some = world.chance(0.5) ? running : running.slice(0, world.integer(1, running.length))
  for (const { host } of some) host.setWallClock(ms)
  return running.length > 0
}

/** Servers beyond the third stop gracefully, together or in turn, and return much later. */
import type { Fault } from './context.ts'

const STAYING = 3

export const scaleDown: Fault = ({ world, servers, isStopped }) => {
  const { group } = world.pick(servers)
  const running = servers.filter((server) => server.replica && server.group === group)
  const leaving = world.shuffle(running).slice(STAYING)
  const stepMs = world.pick([0, 20, 1_000])
  for (const [at, server] of leaving.entries()) {
    world.after(at * stepMs, () => {
      if (!isStopped()) server.stopCleanly(world.between(3_000, 12_000))
    })
  }
  return leaving.length > 0
}

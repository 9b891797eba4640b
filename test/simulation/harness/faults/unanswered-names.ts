/** A DNS outage on a healthy network, during which a server sometimes changes its address. */
import type { Fault } from './context.ts'

export const silenceNames: Fault = ({ world, network, servers, isStopped }) => {
  const untilMs = world.nowMs + world.between(2_000, 15_000)
  network.areNamesSilent = () => world.nowMs < untilMs && !isStopped()
  const server = world.pick(servers)
  if (world.chance(0.5) && server.host.isUp) {
    world.trace(server.host.name, () => 'moves to another address')
    network.move(server.host.name)
    server.kill(world.between(50, 1_500))
  }
  return true
}

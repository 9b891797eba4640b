/** Server, disk, clock and network faults for the client library tests. */
import type { Fault } from '../runs/library-run.ts'

export const kill: Fault = ({ world, servers }) =>
  world.pick(servers).kill(world.between(50, 5_000))

export const killLeader: Fault = ({ world, leader }) => leader?.kill(world.between(50, 3_000))

export const losePower: Fault = ({ world, servers }) =>
  world.pick(servers).losePower({ contents: 'lose', names: 'lose' }, world.between(200, 5_000))

export const stopCleanly: Fault = ({ world, servers }) =>
  world.pick(servers).stopCleanly(world.between(50, 3_000))

const paused =
  (lowMs: number, highMs: number): Fault =>
  ({ world, servers, leader }) => {
    if (servers.some(({ host }) => host.isPaused)) return
    const { host } = leader && world.chance(0.5) ? leader : world.pick(servers)
    if (!host.isUp) return
    if (world.chance(0.3)) host.suspend()
    else host.pause()
    const { epoch } = host
    world.after(world.between(lowMs, highMs), () => {
      if (host.epoch === epoch && host.isPaused) host.resume()
    })
  }
export const pause = paused(500, 10_000)
export const pauseLong = paused(10_000, 90_000)

export const slowDisk: Fault = ({ world, servers }) => {
  const { host } = world.pick(servers)
  host.syncDelayMs = [10, world.between(20, 1_000)]
  world.after(world.between(1_000, 10_000), () => {
    host.syncDelayMs = host.usualSyncDelayMs
  })
}

export const thinLink: Fault = ({ world, servers, network }, clients) => {
  const name = world.pick([...servers.map(({ host }) => host.name), ...clients])
  network.thinTo.set(name, world.between(10, 1_000))
  world.after(world.between(1_000, 10_000), () => network.thinTo.delete(name))
}

export const badWeather: Fault = ({ world, network }) => {
  Object.assign(network.weather, {
    lossRatio: world.between(0, 0.3),
    doubleRatio: 0.1,
    spikeRatio: 0.05,
    spikeMs: world.between(10, 1_000),
  })
  world.after(world.between(1_000, 8_000), () => {
    Object.assign(network.weather, { lossRatio: 0, doubleRatio: 0, spikeRatio: 0 })
  })
}

export const cutLink: Fault = ({ world, servers, network }, clients) => {
  const names = [...servers.map(({ host }) => host.name), ...clients]
  const link = `${world.pick(names)}>${world.pick(names)}`
  network.cuts.add(link)
  world.after(world.between(100, 8_000), () => network.cuts.delete(link))
}

export const breakClientStreams: Fault = ({ world, network }, clients) => {
  for (const stream of [...network.streams]) {
    if (clients.includes(stream.host.name) && world.chance(0.7)) network.breakStream(stream)
  }
}

export const setClock: Fault = ({ world, servers }) =>
  world.pick(servers).host.setWallClock(world.between(-1e6, 1e6))

export const upgrade: Fault = ({ world, servers }) => world.pick(servers).upgrade()

export const killAll: Fault = ({ world, servers }) => {
  for (const server of servers) server.kill(world.between(50, 5_000))
}

export const losePowerAll: Fault = ({ world, servers }) => {
  for (const server of servers) {
    server.losePower({ contents: 'lose', names: 'lose' }, world.between(200, 5_000))
  }
}

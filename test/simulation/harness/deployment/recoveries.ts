/** `raftcached recover --force`, with and without a reason. Exactly one side must stop, and stay stopped. */
import type { Machine } from '../clusters/token-machine.ts'
import type { Site } from './site.ts'

/** By then, the members of a majority have saved that they had a leader without the missing member. */
const NOTICED_MS = 3_000

/** The other machines are down. Later they return, and may form their old cluster before they find the new. */
export async function recoverAfterLoss(site: Site): Promise<void> {
  const { world, visitors } = site
  await visitors.drain()
  const survivor = world.pick(site.machines)
  const others = site.machines.filter((machine) => machine !== survivor)
  if (others.length > 0) visitors.acceptLosses(survivor)
  // The first of two machines is no majority, even if it goes on serving.
  const areDown = others.length > 1 || world.chance(0.5)
  for (const other of others) {
    if (areDown) site.destroy(other)
    else site.forget(other)
  }
  site.isolate([survivor])
  await world.runFor(world.between(1_000, 2_000))
  await recover(site, survivor)
  await site.checkHealthy()
  if (others.length === 0) return
  const isCutOff = !areDown || world.chance(0.5)
  for (const other of others) site.turnOn(other, world.between(1_000, 2_000))
  if (isCutOff) {
    await world.runFor(world.between(2_000, 6_000))
    rebootSome(site, [survivor, ...others])
  }
  site.reconnect()
  await site.checkRefusing(others, 'one cluster serves', isCutOff)
  await site.checkStayingStopped(others)
  site.rejoin(others)
}

/** One machine is recovered while the others serve. Mostly that machine is cut off, and so serves too. */
export async function recoverByMistake(site: Site): Promise<void> {
  const { world, visitors } = site
  await visitors.drain()
  const machine = world.pick(site.machines)
  const isCutOff = world.chance(0.8)
  site.forget(machine)
  if (isCutOff) site.isolate([machine])
  else machine.stopCleanly(60_000)
  await site.checkServing()
  await world.runFor(world.between(500, 3_000))
  await recover(site, machine)
  if (isCutOff) {
    if (world.chance(0.5)) visitors.resume()
    await world.runFor(NOTICED_MS)
    visitors.pause()
    rebootSome(site, [machine, ...site.machines])
    await world.runFor(world.pick([0, 3_000]))
    site.reconnect()
  }
  await site.checkRefusing([machine], 'the majority outlasts a mistaken recovery', isCutOff)
  if (isCutOff) await site.checkStayingStopped([machine])
  site.rejoin([machine])
}

/** Returns when the command has ended, and the server is starting. */
export async function recover(site: Site, machine: Machine): Promise<void> {
  machine.needsRecovery = true
  if (machine.server && site.world.chance(0.7)) machine.stopCleanly(100)
  else machine.kill(100)
  await site.until(() => (machine.needsRecovery ? `${machine.host.name} is not recovered` : null))
}

function rebootSome(site: Site, machines: readonly Machine[]): void {
  const { world } = site
  const ratio = world.pick([0, 0.5, 1])
  for (const machine of machines)
    if (world.chance(ratio)) site.reboot(machine, world.between(10, 3_000))
}

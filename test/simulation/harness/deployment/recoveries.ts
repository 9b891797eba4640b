/** `raftcached recover --force`, with and without a reason. Exactly one side must stop, and stay stopped. */
import { whyIncomplete } from '../checks/convergence.ts'
import type { Machine } from '../clusters/token-machine.ts'
import type { Site } from './site.ts'

/** By then, the members of a majority have saved that they had a leader without the missing member. */
const NOTICED_MS = 3_000

/** The other machines are down. Later they return, and may form their old cluster before they find the new. */
export async function recoverAfterLoss(site: Site): Promise<void> {
  const { world, visitors } = site
  await visitors.drain()
  const survivor = world.pick(site.machines)
  await site.applications.cacheRoles()
  const others = site.machines.filter((machine) => machine !== survivor)
  if (others.length > 0) visitors.acceptLosses(survivor)
  // The first of two machines is no majority, even if it goes on serving.
  const areDown = others.length > 1 || world.chance(0.5)
  for (const other of others) {
    if (areDown) site.destroy(other)
    else site.forget(other)
  }
  site.isolate([survivor])
  site.applications.revokeAt(survivor)
  await world.runFor(world.between(1_000, 2_000))
  const [rival] = others
  if (rival && areDown && world.chance(0.2)) await recoverAndGiveUp(site, rival)
  await recover(site, survivor)
  await site.checkHealthy()
  if (!rival) return
  const strangers = !areDown && rival.isLeader ? await growApart(site, rival) : []
  const isCutOff = !areDown || world.chance(0.5)
  for (const other of others) site.turnOn(other, world.between(1_000, 2_000))
  if (isCutOff) {
    await world.runFor(world.between(2_000, 6_000))
    rebootSome(site, [survivor, ...others])
  }
  if (world.chance(0.2))
    site.driver.faults.inject('slow disk', { target: survivor, lastsMs: 8_000 })
  site.reconnect()
  await site.checkRefusing([...others, ...strangers], 'one cluster serves', isCutOff)
  await site.checkStayingStopped(others)
  site.rejoin(others)
}

/** An earlier attempt on another survivor, which then fails too. */
async function recoverAndGiveUp(site: Site, machine: Machine): Promise<void> {
  site.turnOn(machine)
  for (let left = site.world.integer(1, 2); left > 0; left--) {
    await recover(site, machine)
    await site.world.runFor(2_000)
  }
  site.destroy(machine)
}

/** The old side gains two machines, of which the recovered server knows nothing. */
async function growApart(site: Site, leader: Machine): Promise<Machine[]> {
  const token = { ...site.token, members: [leader.address] }
  const added = [site.add(token), site.add(token)]
  for (const machine of added) site.forget(machine)
  site.isolate(site.machines)
  await site.until(() => whyIncomplete([leader, ...added]))
  return added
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
  const hasWrongClock = isCutOff && world.chance(0.2)
  if (hasWrongClock) {
    site.reboot(machine, 100)
    machine.host.setWallClock(world.between(10_000, 3_600_000))
  }
  await recover(site, machine)
  if (isCutOff) {
    if (world.chance(0.5)) visitors.resume()
    await world.runFor(NOTICED_MS)
    visitors.pause()
    // Not drawn: 'wrong clock after reboots of both sides'.
    rebootSome(site, hasWrongClock ? [machine] : [machine, ...site.machines])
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

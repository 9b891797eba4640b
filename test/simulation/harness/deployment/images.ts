/** Restores machines from images of any age. The Raft invariants hold again once one cluster is left. */

import { whyDifferent } from '../checks/convergence.ts'
import type { Image, Machine } from '../clusters/token-machine.ts'
import { leaveCalmly } from './changes.ts'
import { namesMachine } from './clones.ts'
import { recover } from './recoveries.ts'
import type { Site } from './site.ts'

/** Within this time, the servers that can reach each other have compared their histories. */
const COMPARED_MS = 12_000

/** The others are a majority, and lose nothing. The restored server stops, or follows their leader. */
export async function restoreOne(site: Site): Promise<void> {
  const { world, machines } = site
  await site.visitors.drain()
  const all = machines.flatMap(({ images }) => images)
  const sole = all.filter(({ isSoleVoter }) => isSoleVoter)
  const image = world.pick(sole.length > 0 && world.chance(0.6) ? sole : all)
  const { machine } = image
  const isOutdated = image.isSoleVoter || image.group !== machine.group
  site.destroy(machine)
  await site.checkServing()
  site.driver.raft.exclude(machine)
  const isCutOff = world.chance(0.4)
  if (isCutOff) site.isolate([machine])
  restore(site, image)
  if (isCutOff) {
    // Once the image leads, terms are used twice.
    site.driver.raft.suspend()
    await world.runFor(world.between(0, 6_000))
    if (world.chance(0.5)) site.reboot(world.pick(machines), world.between(100, 8_000))
    site.reconnect()
  }
  if (isOutdated) {
    // The image asks the members that it knows, and one of three voters is sent heartbeats for good.
    const isKnown =
      namesMachine(site, image.members) || (site.plan.timing === 'shipped' && machines.length === 2)
    const mayServe = isCutOff || !image.isSoleVoter || !isKnown
    await site.checkRefusing([machine], 'an outdated image stops', mayServe)
    await site.checkStayingStopped([machine])
    site.rejoin([machine])
  } else machines.push(machine)
  await resumeChecks(site)
}

/** Two of three machines leave. Their images elect a leader, and must not prevail over the remaining machine. */
export async function restoreFormer(site: Site): Promise<void> {
  const { world } = site
  await site.visitors.drain()
  const former = world.shuffle(site.machines).slice(0, 2)
  for (const machine of former) await leaveCalmly(site, machine)
  await site.checkHealthy()
  site.driver.raft.suspend()
  site.isolate(former)
  for (const { images } of former) restore(site, images.at(-1) as Image)
  await site.until(() => (former.every(({ server }) => server) ? null : 'the images do not serve'))
  await world.runFor(world.between(3_000, 6_000))
  if (world.chance(0.5)) site.reboot(world.pick(site.machines), world.between(10, 1_000))
  site.reconnect()
  await site.checkRefusing(former, 'images of former members stop')
  await site.checkStayingStopped(former)
  await resumeChecks(site)
}

/** Any machines are restored, so writes may be lost. At most one cluster goes on, and the operator completes it. */
export async function restoreAny(site: Site): Promise<void> {
  const { world, visitors } = site
  await visitors.drain()
  visitors.acceptLosses()
  site.driver.restoresMs.push(world.nowMs)
  site.driver.raft.suspend()
  const all = site.machines.splice(0)
  /** Their images are from the middle of a join, so `raftcached recover` refuses them. */
  const unlisted = new Set<Machine>()
  for (const machine of all.filter(() => world.chance(0.6))) {
    const { id, group, peerPort } = machine
    // Not drawn: 'images without a common address'.
    const fits = (image: Image): boolean =>
      image.id === id && image.group === group && image.peerPort === peerPort
    site.destroy(machine)
    const image = world.pick(machine.images.filter(fits))
    if (image.members.every((member) => member.id !== id)) unlisted.add(machine)
    restore(site, image, world.between(0, 3_000))
  }
  await world.runFor(COMPARED_MS)
  const led = (): Machine[] => all.filter(({ replica }) => replica?.raft.leaderId)
  await site.until(() => (led().length > 0 ? whyDifferent(led()) : null), 'one cluster serves')
  const hasLeader = led().length > 0
  const running = all.filter((machine) => !site.refusing.has(machine))
  if (running.length === 0) site.driver.failLater('only one side stops', 'no server runs')
  const recoverable = running.filter((machine) => !unlisted.has(machine))
  site.machines.push(...(hasLeader ? led() : recoverable.slice(0, 1)))
  const others = all.filter((machine) => !site.machines.includes(machine))
  for (const other of others) site.destroy(other)
  for (const survivor of hasLeader ? [] : site.machines) await recover(site, survivor)
  await site.checkServing()
  for (const address of site.leader?.replica?.raft.config.members ?? []) {
    if (all.some(({ host }) => host.name === address.sip)) continue
    site.driver.meetLimit('former member in an image')
    await site.remove({ address })()
  }
  site.rejoin(others)
  // The later images are of a history that was given up.
  for (const { images } of all) images.length = 0
  await resumeChecks(site)
  await visitors.returning?.logIn()
}

function restore(site: Site, image: Image, delayMs = 0): void {
  image.machine.restore(image)
  site.turnOn(image.machine, delayMs)
}

async function resumeChecks(site: Site): Promise<void> {
  await site.checkHealthy()
  await site.until(() => whyDifferent(site.machines))
  site.driver.raft.resume()
}

/** Boots new machines from the images of members, and moves the members' data to other disks. */
import { whyDifferent } from '../checks/convergence.ts'
import { fail } from '../checks/invariants.ts'
import type { Image, Machine } from '../clusters/token-machine.ts'
import type { Site } from './site.ts'

/** The original runs, reboots, is cut off, or has left long ago. */
export async function bootClones(site: Site, count: number): Promise<void> {
  const { world, machines } = site
  const images = machines.flatMap((machine) => machine.images)
  const image = world.pick(images.filter((each) => leadsToCluster(site, each)))
  const original = image.machine
  // Without a later write, the copy of a sole voter is the same as its moved directory.
  await site.checkServing()
  await awaitReplication(site)
  const fate = world.pick(['runs', 'reboots', 'is cut off'])
  const clones = Array.from({ length: count }, () => addClone(site, image))
  site.onEvent = () => {
    const usurper = clones.find(({ replica }) => replica?.raft.id === image.id)
    if (usurper) fail('no detected copy votes beside its original', usurper.host.name)
  }
  if (fate === 'reboots') site.reboot(original, world.between(1_000, 8_000))
  if (fate === 'is cut off') site.isolate([original])
  if (fate !== 'runs') await world.runFor(world.between(2_000, 8_000))
  site.reconnect()
  // A clone that crashes just after it has taken a new ID knows only the addresses in its token.
  const isTokenCurrent = namesMachine(site, image.token?.members ?? [])
  for (const machine of machines) machine.leavesUntilMs = world.nowMs + site.plan.faultsMs + 1
  if (fate === 'runs' && isTokenCurrent) await site.amidFaults()
  await site.checkHealthy()
  site.onEvent = () => {}
  for (const clone of clones) clone.token = site.token
}

/** The data of some or all machines is copied to new disks at once. No write may be lost. */
export async function moveDisks(site: Site): Promise<void> {
  const { world, machines } = site
  await awaitReplication(site)
  for (const machine of world.shuffle(machines).slice(0, world.integer(1, machines.length))) {
    const { host } = machine
    machine.restoreCopy(host.disk.copied(host.diskOptions, false), world.pick([0, 0, 2_000]))
  }
}

/** All machines are rolled back, so that a later image has the only copy of some writes. */
export async function cloneLostWrites(site: Site): Promise<void> {
  const { world, machines, visitors, driver } = site
  await visitors.drain()
  const earlier = machines.map(freshImage)
  // The disk learns of a commit with a later write.
  for (let left = 3; left > 0; left--) await site.checkServing()
  const later = freshImage(site.leader ?? world.pick(machines))
  visitors.acceptLosses()
  driver.raft.suspend()
  for (const image of earlier) image.machine.restore(image)
  for (let left = world.pick([1, 4]); left > 0; left--) await site.checkHealthy()
  const clone = addClone(site, later)
  site.forget(clone)
  await site.checkRefusing([clone], 'a copy keeps the writes that the cluster has lost')
  await site.until(() => whyDifferent(machines))
  driver.raft.resume()
}

function addClone(site: Site, image: Image): Machine {
  const clone = site.add(image.token)
  clone.cloneFrom(image)
  return clone
}

function freshImage(machine: Machine): Image {
  machine.takeImage()
  return machine.images.pop() as Image
}

function awaitReplication(site: Site): Promise<void> {
  const appliedAt = ({ replica }: Machine): number => replica?.machine.appliedIndex ?? 0
  const index = Math.max(...site.machines.map(appliedAt))
  return site.until(() =>
    site.machines.every((each) => appliedAt(each) >= index) ? null : 'a member lags',
  )
}

function leadsToCluster(site: Site, { group, machine, members }: Image): boolean {
  return group === machine.group && namesMachine(site, members)
}

function namesMachine({ machines }: Site, members: readonly Machine['address'][]): boolean {
  return machines.some(({ address }) =>
    members.some(({ sip, sport }) => sip === address.sip && sport === address.sport),
  )
}

/** Boots new machines from the images of members, and moves the members' data to other disks. */
import { whyDifferent } from '../checks/convergence.ts'
import { fail } from '../checks/invariants.ts'
import type { Image, Machine } from '../clusters/token-machine.ts'
import { VACANT_IP } from './addresses.ts'
import { leaveCalmly } from './changes.ts'
import { recoverAfterLoss } from './recoveries.ts'
import type { Site } from './site.ts'

/** A copy that claims an ID has been confirmed by then. */
const CLAIM_MS = 8_000
const THIN_BYTES_PER_MS = 20

/** The original runs, reboots, is cut off, or has left long ago. */
export async function bootClones(site: Site, count: number): Promise<void> {
  const { world, machines } = site
  const images = machines.flatMap((machine) => machine.images)
  const image = world.pick(images.filter((each) => leadsToCluster(site, each)))
  const original = image.machine
  await awaitReplication(site)
  const fate = world.pick(['runs', 'reboots', 'is cut off'])
  const clones = Array.from({ length: count }, () => addClone(site, image))
  site.onEvent = () => {
    checkNoUsurper(clones, image.id)
    checkNoTraffic(site, clones, image.id)
  }
  if (fate === 'reboots') site.reboot(original, world.between(1_000, 8_000))
  if (fate === 'is cut off') site.isolate([original])
  if (fate !== 'runs') await world.runFor(world.between(2_000, 8_000))
  site.reconnect()
  // Not drawn: 'crash of a clone with an outdated token'.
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
  const soleVoter = machines.length === 2 ? site.leader : undefined
  const soleVoterId = soleVoter?.id
  const moved = world.shuffle(machines).slice(0, world.integer(1, machines.length))
  for (const machine of moved) machine.moveDisk(world.pick([0, 0, 2_000]))
  if (soleVoterId && moved.includes(soleVoter)) await confirmSoleVoter(site, soleVoter, soleVoterId)
}

/** Each machine's data moves as soon as the previous machine has a leader again, or even earlier. */
export async function moveDisksInTurn(site: Site): Promise<void> {
  const { world, network, machines, visitors } = site
  const isHasty = world.chance(0.25)
  visitors.resume()
  for (const machine of world.shuffle(machines)) {
    const { host } = machine
    machine.stopCleanly(CLAIM_MS)
    await site.until(() => (machine.server ? `${host.name} has not stopped` : null))
    // A download would outlast the next member's stop.
    if (world.chance(0.5)) network.thinTo.set(host.name, THIN_BYTES_PER_MS)
    machine.moveDisk(world.pick([0, 500]))
    if (isHasty) await world.runFor(world.between(0, 1_500))
    else
      await site.until(() => (machine.replica?.raft.leaderId ? null : `${host.name} has no leader`))
  }
  network.thinTo.clear()
  visitors.pause()
}

/** No machine is left at the addresses in the image's token. */
export async function cloneWithOutdatedToken(site: Site): Promise<void> {
  const image = freshImage(site.world.pick(site.machines))
  const members = [{ id: '00000000', sip: VACANT_IP, sport: image.peerPort }]
  const clone = addClone(site, { ...image, token: { ...site.token, members } })
  await site.checkHealthy()
  clone.token = site.token
}

/** Two of three voters move to new machines, which can find each other only through the third. */
export async function moveMajority(site: Site): Promise<void> {
  await site.visitors.drain()
  await awaitReplication(site)
  for (const original of site.world.shuffle(site.machines).slice(0, 2)) {
    addClone(site, freshImage(original))
    site.destroy(original)
    // Not drawn: 'originals of a copied majority'.
    original.swapDisk(0)
  }
  await site.checkHealthy()
  for (const machine of site.machines) machine.token = site.token
}

/** The operator puts an exact copy in the place of a sole voter, which nevertheless returns. */
export async function replaceSoleVoter(site: Site): Promise<void> {
  await site.visitors.drain()
  const original = site.leader as Machine
  const image = freshImage(original)
  site.destroy(original)
  original.images.length = 0
  await confirmSoleVoter(site, addClone(site, image), image.id)
  await site.checkHealthy()
  site.onEvent = () => {
    if (original.isLeader && original.id === image.id)
      fail('a replaced sole voter does not lead beside its copy', original.host.name)
  }
  site.turnOn(original)
  site.machines.push(original)
  await site.checkHealthy()
  site.onEvent = () => {}
  site.destroy(original)
  await site.remove(original)()
  for (const machine of site.machines) machine.token = site.token
}

/** The image is from before the recovery, so it may have writes that the survivor lacked. */
export async function cloneAfterRecovery(site: Site): Promise<void> {
  const image = freshImage(site.world.pick(site.machines))
  await recoverAfterLoss(site)
  await site.checkHealthy()
  const clone = addClone(site, image)
  site.forget(clone)
  await site.checkRefusing([clone], 'a copy from before a recovery stops, and keeps its data')
}

/** All machines are rolled back, so that a later image has the only copy of some writes. */
export async function cloneLostWrites(site: Site): Promise<void> {
  const { world, machines, visitors, driver } = site
  await visitors.drain()
  const earlier = machines.map(freshImage)
  // Not drawn: 'old rollback of a sole voter'.
  const isLongAgo = machines.length > 2 && world.chance(0.5)
  if (isLongAgo) await extendLineage(site)
  // The disk learns of a commit with a later write.
  for (let left = 3; left > 0; left--) await site.checkServing()
  const later = freshImage(site.leader ?? world.pick(machines))
  const laterIndex = later.machine.replica?.raft.log.lastIndex ?? 0
  visitors.acceptLosses()
  driver.raft.suspend()
  for (const image of earlier) image.machine.restore(image)
  for (let left = world.pick([1, 4]); left > 0; left--) await site.checkHealthy()
  if (isLongAgo) await outdateChecksums(site, laterIndex)
  const clone = addClone(site, later)
  site.forget(clone)
  await site.checkRefusing([clone], 'a copy keeps the writes that the cluster has lost')
  await site.until(() => whyDifferent(machines))
  driver.raft.resume()
}

async function extendLineage(site: Site): Promise<void> {
  const machine = site.add(site.token)
  await site.checkHealthy()
  await leaveCalmly(site, machine)
}

/** Forces elections until the leader has no checksum of the entries up to this index. */
async function outdateChecksums(site: Site, index: number): Promise<void> {
  while ((site.leader?.replica?.machine.history.summary.fromIndex ?? 0) <= index) {
    site.leader?.kill(100)
    await site.checkHealthy()
  }
}

/** The original's disk could lead anywhere and at any time, so the copy must wait for `raftcached moved`. */
async function confirmSoleVoter(site: Site, copy: Machine, id: Image['id']): Promise<void> {
  forbidId(site, [copy], id)
  await site.world.runFor(CLAIM_MS)
  site.onEvent = () => {}
  site.driver.meetLimit('copy among fewer than three voters')
  copy.confirmMove()
}

function forbidId(site: Site, copies: readonly Machine[], id: Image['id']): void {
  site.onEvent = () => checkNoUsurper(copies, id)
}

function checkNoUsurper(copies: readonly Machine[], id: Image['id']): void {
  const usurper = copies.find(({ replica }) => replica?.raft.id === id)
  if (usurper) fail('no detected copy votes beside its original', usurper.host.name)
}

/** No member connects to a clone that still has the ID of its original. A relay tunnel is for no ID. */
function checkNoTraffic({ network }: Site, clones: readonly Machine[], id: Image['id']): void {
  for (const { host, peerPort } of clones.filter((clone) => clone.id === id)) {
    const isDialed = [...network.streams].some(
      ({ remote, isRelay }) => !isRelay && remote.host === host.name && remote.port === peerPort,
    )
    if (isDialed) fail('a clone draws no traffic away from its original', host.name)
  }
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

export function awaitReplication(site: Site): Promise<void> {
  const appliedAt = ({ replica }: Machine): number => replica?.machine.appliedIndex ?? 0
  const index = Math.max(...site.machines.map(appliedAt))
  return site.until(() =>
    site.machines.every((each) => appliedAt(each) >= index) ? null : 'a member lags',
  )
}

function leadsToCluster(site: Site, { group, machine, members }: Image): boolean {
  return group === machine.group && namesMachine(site, members)
}

export function namesMachine({ machines }: Site, members: readonly Machine['address'][]): boolean {
  return machines.some(({ address }) =>
    members.some(({ sip, sport }) => sip === address.sip && sport === address.sport),
  )
}

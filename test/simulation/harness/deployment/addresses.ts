/**
 * Changes of the machines' addresses. Each step ends with the original addresses, because the other steps
 * use old tokens and images.
 */
import { fail } from '../checks/invariants.ts'
import type { Machine } from '../clusters/token-machine.ts'
import { DOMAIN } from '../environment/address-plan.ts'
import { interrupted } from './changes.ts'
import type { Site } from './site.ts'
import { reinvite } from './stalls.ts'

/** No machine ever has this address. */
export const VACANT_IP = '10.0.9.9'
const OUTER_IP = '10.1.0.1'
/** A server opens its client port within this time of its start, with or without a leader. */
const READY_MS = 10_000
/** Long enough for a server to record that its address is direct. */
const RECORD_MS = 1_000

/** A machine boots with its public interface, and gets its private address later. */
export async function delayAddress(site: Site): Promise<void> {
  const { world } = site
  const { assigned, withPublicInterface, exposed, withLinkLocal, boundToLinkLocal } =
    site.network.addresses
  const machine = world.pick(site.machines)
  const { name } = machine.host
  site.reboot(machine, 100)
  if (world.chance(0.5)) machine.givenHost = name
  assigned.set(name, null)
  withPublicInterface.add(name)
  if (world.chance(0.3)) withLinkLocal.add(name)
  await checkReady(site, machine)
  await interrupted(site, () => assigned.delete(name))
  await site.checkHealthy()
  if (exposed.has(name)) fail('a private member opens no public port', name)
  if (boundToLinkLocal.has(name)) fail('no link-local address is chosen', name)
  withPublicInterface.delete(name)
  withLinkLocal.delete(name)
  machine.givenHost = undefined
}

/** Several machines get new addresses at once. Unless it is alone, one machine keeps its address. */
export async function renewLeases(site: Site): Promise<void> {
  const { world, machines } = site
  const kept = machines.length > 1 ? world.pick(machines) : null
  const moved = machines.filter((machine) => machine !== kept && world.chance(0.9))
  if (moved[0] && world.chance(0.5)) await restartWith(site, moved[0], moved[0].host.name)
  await world.runFor(RECORD_MS)
  if (kept && !kept.isLeader && machines.length > 3) {
    // The only machine that all can reach misses writes, and so cannot be elected.
    kept.kill(3_000)
    await site.visitors.whyNotServed(moved)
  }
  for (const machine of moved) assign(site, machine, newIpOf(site, machine))
  await interrupted(site)
  await restoreAddresses(site)
}

export async function exchangeAddresses(site: Site): Promise<void> {
  const machines = site.machines.slice(-site.world.integer(2, site.machines.length))
  await site.world.runFor(RECORD_MS)
  for (const [at, machine] of machines.entries())
    assign(site, machine, (machines.at(at - 1) as Machine).host.name)
  await interrupted(site)
  await site.checkHealthy()
  for (const machine of machines) assign(site, machine, machine.host.name)
}

/** All addresses change. The operator gives the other machines a token with the new address of one machine. */
export async function renumber(site: Site): Promise<void> {
  const { world, machines, token } = site
  await world.runFor(RECORD_MS)
  for (const machine of machines) assign(site, machine, newIpOf(site, machine))
  await interrupted(site)
  const [first, second] = world.shuffle(machines) as [Machine, Machine]
  await site.until(() => (first.replica || first.isWaitingCopy ? null : 'a server does not start'))
  if (first.isWaitingCopy) site.driver.meetLimit('invite at a copy')
  const inviter = first.isWaitingCopy ? second : first
  await site.until(() => (inviter.replica ? null : `${inviter.host.name} does not run`))
  reinvite(site, inviter)
  await restoreAddresses(site)
  for (const machine of machines) machine.token = token
}

/** A member advertises a name, which resolves slowly, and only some time after the boot. */
export async function slowDownDns(site: Site): Promise<void> {
  const { world } = site
  const { addresses } = site.network
  const machine = world.pick(site.machines)
  addresses.lookupMs = world.pick([700, 2_000, 6_000])
  await restartWith(site, machine, machine.host.name + DOMAIN)
  addresses.isDnsDown = true
  const { lookupMs } = addresses
  addresses.lookupMs = world.pick([lookupMs, 2 * READY_MS])
  site.reboot(machine, 100)
  await checkReady(site, machine)
  addresses.lookupMs = lookupMs
  addresses.isDnsDown = false
  await interrupted(site)
  await site.checkHealthy()
  await restartWith(site, machine, undefined)
}

/** A member is given an address that it lacks: first an address of NAT, and then that of another member. */
export async function giveForeignAddress(site: Site): Promise<void> {
  const { world, machines } = site
  const machine = world.pick(machines)
  site.network.addresses.forwarded.set(OUTER_IP, machine.host.name)
  await restartWith(site, machine, OUTER_IP)
  const other = machines.find((each) => each !== machine && each.peerPort === machine.peerPort)
  if (other) await restartWith(site, machine, other.host.name)
  await restartWith(site, machine, undefined)
}

/** A new machine without data has the `--sip` of a machine that is gone. */
export async function joinWithVacantAddress(site: Site): Promise<void> {
  const machine = site.add(site.token)
  machine.givenHost = VACANT_IP
  await site.checkHealthy()
  await restartWith(site, machine, undefined)
}

async function restartWith(site: Site, machine: Machine, host: string | undefined): Promise<void> {
  machine.givenHost = host
  machine.kill(100)
  await site.checkHealthy()
}

async function checkReady({ world }: Site, machine: Machine): Promise<void> {
  await world.runFor(READY_MS, () => machine.server !== null)
  if (!machine.server) fail('a member becomes ready without its address', machine.host.name)
}

function newIpOf({ machines }: Site, machine: Machine): string {
  return `10.0.0.${machines.indexOf(machine) + 1}`
}

/** The machine reboots, or else its streams to other machines stall. */
function assign(site: Site, machine: Machine, ip: string): void {
  const { world, network, machines } = site
  world.trace('!', () => `${machine.host.name} gets the address ${ip}`)
  network.addresses.assigned.set(machine.host.name, ip)
  if (world.chance(0.5)) return site.reboot(machine, world.between(100, 1_000))
  for (const stream of network.streams) {
    const isToPeer = machines.some(({ host }) => host === stream.peer?.host)
    if (stream.host === machine.host && isToPeer) stream.forget()
  }
}

async function restoreAddresses(site: Site): Promise<void> {
  await site.checkHealthy()
  for (const machine of site.machines) {
    machine.givenHost = undefined
    if (machine.address.sip === machine.host.name) continue
    assign(site, machine, machine.host.name)
    await site.checkHealthy()
  }
}

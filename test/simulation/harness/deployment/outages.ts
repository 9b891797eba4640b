/** Outages during which the applications fail to revoke roles, and restarts that are no outage. No other fault strikes. */
import { SERVE_REQUEST_TIMEOUT_MS } from '../../../../src/options/defaults.ts'
import { fail } from '../checks/invariants.ts'
import type { Invariant } from '../checks/names.ts'
import type { Machine } from '../clusters/token-machine.ts'
import { GIVE_UP_MS } from './applications.ts'
import type { Site } from './site.ts'

/** Lets the site get over the previous step. */
const CALM_MS = 4_000
const LONG_MS = GIVE_UP_MS + 1_500
const NEVER_MS = 3_600_000
/** In this time, waits of 5, 10 and 20 s allow four flushes. */
const LOOP = { ms: 40_000, flushesMax: 4 } as const

type Outage = (site: Site, machine: Machine, roles: readonly string[]) => Promise<void>

/** By name, the least number of machines, and the outage. */
const OUTAGES: Readonly<Record<string, readonly [countMin: number, Outage]>> = {
  'one server stops': [1, stopOne],
  'one server freezes': [1, freezeOne],
  'all disks stall': [1, stallDisks],
  'all servers stop': [2, stopAll],
  'one machine is cut off': [3, cutOne],
  'one machine is cut off, and restarts': [3, cutAndRestart],
  'one server keeps crashing': [3, crashRepeatedly],
}

export async function causeOutage(site: Site): Promise<void> {
  const { world, machines, applications } = site
  const possible = Object.entries(OUTAGES).filter(([, [countMin]]) => machines.length >= countMin)
  for (const [name, [, outage]] of world.shuffle(possible).slice(0, 2)) {
    const roles = await calmDown(site)
    world.trace('!', () => name)
    applications.mayLoseMarks = false
    await outage(site, world.pick(machines), roles)
    await site.checkHealthy()
    applications.mayLoseMarks = true
  }
}

/** @returns the keys of roles that are cached. */
async function calmDown(site: Site): Promise<string[]> {
  const { world, machines, visitors, applications } = site
  await visitors.drain()
  await world.runFor(CALM_MS)
  // A server may be waiting to empty the cache.
  await world.runFor(400_000, () => machines.every(({ gateway }) => !gateway?.missed.isAny))
  await world.runFor(1_000)
  return applications.cacheRoles()
}

async function stopOne(site: Site, machine: Machine): Promise<void> {
  const { world, applications } = site
  const downMs = machine.holdsPort ? LONG_MS : world.between(500, LONG_MS)
  if (world.chance(0.5)) machine.kill(downMs)
  else machine.stopCleanly(downMs)
  await world.runFor(CALM_MS, () => !machine.host.isUp)
  applications.revokeAt(machine)
  await world.runFor(downMs)
}

async function freezeOne({ world, applications }: Site, machine: Machine): Promise<void> {
  machine.host.pause()
  applications.revokeAt(machine)
  await world.runFor(LONG_MS)
  machine.host.resume()
}

async function stallDisks(site: Site, machine: Machine): Promise<void> {
  const { world, machines, applications } = site
  const releases = machines.map(({ host }) => host.stallDisk())
  applications.revokeAt(machine)
  await world.runFor(SERVE_REQUEST_TIMEOUT_MS + 500)
  applications.revokeAt(machine)
  await world.runFor(500)
  for (const release of releases) release()
}

async function stopAll(site: Site, machine: Machine): Promise<void> {
  const { world, machines, applications } = site
  for (const each of machines) each.kill(LONG_MS + world.between(0, 1_000))
  applications.revokeInVain(machine)
  await world.runFor(LONG_MS)
}

async function refuseWrites(site: Site, machine: Machine): Promise<void> {
  const { world, applications } = site
  site.isolate([machine])
  applications.revokeAt(machine)
  await world.runFor(SERVE_REQUEST_TIMEOUT_MS + 500)
  applications.revokeAt(machine)
  await world.runFor(500)
}

async function cutOne(site: Site, machine: Machine, roles: readonly string[]): Promise<void> {
  await refuseWrites(site, machine)
  site.reconnect()
  await site.checkHealthy()
  checkCached(site, roles.slice(0, -2), 'a cut removes only the refused keys')
}

async function cutAndRestart(site: Site, machine: Machine): Promise<void> {
  await refuseWrites(site, machine)
  machine.kill(100)
  site.reconnect()
}

async function crashRepeatedly(site: Site, machine: Machine): Promise<void> {
  const { world, flushes, applications } = site
  const countBefore = flushes.count
  applications.resume()
  for (const endMs = world.nowMs + LOOP.ms; world.nowMs < endMs; await world.runFor(2_000))
    site.reboot(machine, 500)
  applications.pause()
  const count = flushes.count - countBefore
  if (count > LOOP.flushesMax) fail('flushes back off', `${count} in ${LOOP.ms} ms`)
}

/** Held ports stay open, and the clients of a list of peers need only some open port. */
export async function restartAsPlanned(site: Site): Promise<void> {
  const { world, machines } = site
  if (!machines.every(({ holdsPort, peerList }) => holdsPort || peerList)) return
  const roles = await calmDown(site)
  const isOnDisk = machines.every(({ replica }) => !replica?.volatileCache)
  const isAtOnce = machines.every(({ holdsPort }) => holdsPort) && world.chance(0.5)
  for (const group of isAtOnce ? [[...machines]] : machines.map((machine) => [machine])) {
    const epochs = group.map(({ host }) => host.epoch)
    for (const machine of group) {
      if (world.chance(0.7)) machine.stopCleanly(200)
      else machine.kill(200)
    }
    await world.runFor(NEVER_MS, () => group.every(({ host }, at) => host.epoch !== epochs[at]))
    await site.checkHealthy()
  }
  if (isOnDisk) checkCached(site, roles, 'a planned restart keeps the cache')
}

/** A full store evicts pages at any time. */
function checkCached({ leader, plan }: Site, keys: readonly string[], checker: Invariant): void {
  const lost = keys.find((key) => !leader?.replica?.machine.look(key))
  if (lost && !plan.features.includes('full store')) fail(checker, lost)
}

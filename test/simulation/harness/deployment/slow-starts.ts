/** A member takes seconds to load its data, while its application goes on. */
import { fail } from '../checks/invariants.ts'
import { CountingClient } from '../clients/counting-client.ts'
import type { Machine } from '../clusters/token-machine.ts'
import { Host } from '../environment/host.ts'
import { pickDispensable } from './changes.ts'
import type { Site } from './site.ts'

const SERVES = 'a loading member serves its clients'
/** Lets the site get over the previous step. */
const CALM_MS = 4_000
/** It covers an election with leases. */
const RELAY_MS = 5_000
const AFTER_RETURN_MS = 1_500

/** The first start meets no fault, so no request may fail. Each further start meets one. */
export async function startSlowly(site: Site): Promise<void> {
  const { world, driver, visitors } = site
  await world.runFor(CALM_MS)
  visitors.resume()
  await startUndisturbed(site, pickDispensable(site))
  for (let left = world.integer(1, 3); left > 0; left--) {
    visitors.pause()
    await site.checkHealthy()
    visitors.resume()
    const target = pickDispensable(site)
    driver.faults.inject('disturbed relay', { target })
    await world.runFor(RELAY_MS, () => !target.replica && target.relayTarget !== null)
    const clients = await connect(site, target)
    await driver.faults.finish()
    await world.runFor(AFTER_RETURN_MS)
    driver.faults.stop()
    await finish(site, clients)
  }
  visitors.pause()
}

async function startUndisturbed(site: Site, machine: Machine): Promise<void> {
  const { world } = site
  const { host } = machine
  host.isLoadDelayed = () => true
  if (world.chance(0.5)) machine.kill(world.between(10, 300))
  else site.reboot(machine, world.between(10, 300))
  await world.runFor(RELAY_MS, () => machine.relayTarget !== null)
  const clients = await connect(site, machine)
  await world.runFor(world.between(1_000, 3_000))
  if (clients.some(({ answeredCount }) => answeredCount === 0))
    fail(SERVES, `${host.name} has answered nothing`)
  host.isLoadDelayed = () => false
  await site.until(() => (machine.server?.gateway.relay === null ? null : `${host.name} relays`))
  await world.runFor(AFTER_RETURN_MS)
  await finish(site, clients)
  for (const { error, isAllAnswered } of clients) {
    // A full store may evict a counter.
    const hasFailed = error === null ? !isAllAnswered : error.startsWith('SERVER_ERROR')
    if (hasFailed) fail(SERVES, `${host.name}: ${error ?? 'a connection has closed'}`)
  }
}

async function connect({ world, network }: Site, { host }: Machine): Promise<CountingClient[]> {
  await world.runFor(10)
  const name = `counter-${Math.floor(world.nowMs)}`
  const io = new Host(world, network, name).boot()
  return [1, 2].map((at) => new CountingClient(world, io, host, `session:${name}-${at}`))
}

async function finish(site: Site, clients: readonly CountingClient[]): Promise<void> {
  for (const client of clients) client.isStopped = true
  await site.until(() => (clients.every(({ isClosed }) => isClosed) ? null : 'a client hangs'))
  for (const { violation } of clients) if (violation) fail(...violation)
}

/** Changes of a token cluster's machines. Each happens amid faults, with crashes aimed at its steps. */
import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import type { Machine } from '../clusters/token-machine.ts'
import { heal } from '../faults/heal.ts'
import type { Site } from './site.ts'

const CRASHES_MAX = 3

export function join(site: Site): Promise<void> {
  return interrupted(site, () => site.add(site.token))
}

export async function leave(site: Site): Promise<void> {
  const machine = site.world.pick(site.machines)
  if (site.world.chance(0.2)) return leaveCalmly(site, machine)
  let awaitRemoval = async (): Promise<void> => {}
  await interrupted(site, () => {
    site.forget(machine)
    awaitRemoval = site.remove(machine)
  })
  heal({ world: site.world, network: site.network, servers: [machine], balancers: [] })
  await awaitRemoval()
  // The command stops the server, which may have missed its removal, and joined again.
  await site.until(() => (site.leader || machine.isLeader ? null : 'there is no leader'))
  await site.remove(machine)()
  site.destroy(machine)
  await site.remove(machine)()
}

export async function leaveCalmly(site: Site, machine: Machine): Promise<void> {
  site.forget(machine)
  await site.remove(machine)()
  await site.checkRefusing([machine], 'a removed member stays out')
}

export async function removeDead(site: Site): Promise<void> {
  const machine = pickDispensable(site)
  site.destroy(machine)
  const awaitRemoval = site.remove(machine)
  await interrupted(site)
  await awaitRemoval()
}

export function replace(site: Site): Promise<void> {
  const { token } = site
  site.destroy(pickDispensable(site))
  return interrupted(site, () => site.add(token))
}

export function loseDisk(site: Site): Promise<void> {
  pickDispensable(site).swapDisk(site.world.pick([100, 10_000]))
  return interrupted(site)
}

export function move(site: Site): Promise<void> {
  const machine = site.world.pick(site.machines)
  machine.peerPort++
  machine.kill(site.world.pick([100, 10_000]))
  return interrupted(site)
}

/** Any machine but a sole voter. */
export function pickDispensable({ world, machines }: Site): Machine {
  return world.pick(machines.filter(({ isLeader }) => machines.length > 2 || !isLeader))
}

/** Runs a change amid faults, and crashes machines just after they have taken one of its steps. */
export async function interrupted(site: Site, change?: () => void): Promise<void> {
  const { world, driver, plan } = site
  const endMs = world.nowMs + plan.faultsMs
  // The change already uses up the machine that may be lost.
  for (const machine of site.machines) machine.leavesUntilMs = endMs + 1
  const isAimedAtLeader = world.chance(0.5)
  const ratio = isAimedAtLeader ? 0.5 : world.pick([0, 0.15, 0.4])
  const positions = new Map(site.machines.map((machine) => [machine, positionOf(machine)]))
  let crashCount = 0
  const crash = (target: Machine): void => {
    if (world.nowMs >= endMs || crashCount++ >= CRASHES_MAX) return
    const name = world.pick(['kill', 'power loss', 'power loss'] as const)
    driver.faults.inject(name, { target, lastsMs: world.between(10, 500) })
  }
  site.onEvent = () => {
    for (const machine of site.machines) if (!positions.has(machine)) positions.set(machine, 0)
    for (const [machine, before] of positions) {
      const position = positionOf(machine)
      if (position <= before) continue
      positions.set(machine, position)
      if (isAimedAtLeader && !isProposing(machine)) continue
      if (world.chance(ratio))
        world.after(world.between(0, plan.syncMsMax / 2), () => crash(machine))
    }
  }
  await site.amidFaults(change)
  site.onEvent = () => {}
}

function isProposing({ isLeader, replica }: Machine): boolean {
  const log = replica?.raft.log
  return isLeader && log !== undefined && (log.config?.index ?? 0) > log.commitIndex
}

/** Grows when a server gets an ID, a cluster or a log, appends or commits a configuration, or begins to stop. */
function positionOf({ id, group, replica, server }: Machine): number {
  if (!replica) return Number(id !== null) + Number(group !== null)
  const { config, commitIndex } = replica.raft.log
  const index = config?.index ?? 0
  return 3 * (index + 1) + Number(index <= commitIndex) + Number(server?.isStopped === true)
}

/** The machines have run the previous release. The last upgrade lets the leader record this protocol. */
export async function upgradeInTurn(site: Site): Promise<void> {
  for (const machine of [...site.machines]) {
    machine.olderProtocol = undefined
    machine.images.length = 0
    machine.stopCleanly(100)
    await site.world.runFor(2_000)
    await site.checkHealthy()
  }
  await site.until(() => {
    const recorded = site.leader?.replica?.machine.config.protocol
    return recorded === PROTOCOL ? null : `the cluster records protocol ${recorded}`
  })
}

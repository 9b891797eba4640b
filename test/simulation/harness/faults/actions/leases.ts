/** Compound faults that expose overlong leases. Without leases they would only cause outages. */
import { type ServerProcess, TIMINGS } from '../../clusters/processes.ts'
import { readModeOf } from '../../plans/plan.ts'
import type { FaultAction, FaultContext } from '../context.ts'
import { slowAllDisks } from './disks.ts'
import { bothWays, cut, oneWay } from './network.ts'
import { downMs, lastingMs, othersThan, type Strike } from './targets.ts'

/** In election timeouts: longer than a lease, and shorter than the timeout of CheckQuorum. */
const LAPSE = [0.54, 0.75] as const
const LAPSE_SYNC_MS = [150, 400] as const
/** The clients get their cue this long before a lapse ends. */
const CUE_MS = 100

/** Enables lease reads, retrying until that succeeds. */
export function askForLeases(context: FaultContext): void {
  const leaders = context.servers.filter(({ isLeader }) => isLeader)
  const results = leaders.map(({ replica }) =>
    replica?.admin.changeSetting('reads', readModeOf(context.setup)),
  )
  if (!results.some((result) => result?.isDone)) context.after(300, () => askForLeases(context))
}

/** Switches to quorum reads for a while. */
export const changeReadMode: Strike = (context, { replica }) => {
  replica?.admin.changeSetting('reads', 'quorum')
  context.after(lastingMs(context), () => askForLeases(context))
}

/** Cuts one server off from the leader so that it campaigns; sometimes restarts the voters. */
export const hideLeader: Strike = (context, leader) => {
  const { world } = context
  const [blind, ...others] = world.shuffle(othersThan(context, leader))
  if (!blind) return
  cut(context, bothWays([leader], [blind]), world.between(1_500, 4_000))
  if (world.chance(0.5)) return
  for (const other of others) restartAfter(context, other, world.between(1_200, 3_000))
}

/** Cuts the leader off from the load balancers, then from its peers, which also restart. */
export const forsakeLeader: Strike = (context, leader) => {
  const { world, balancers } = context
  const { epoch } = leader.host
  cut(context, bothWays([leader], balancers), 4_000)
  context.after(world.between(1_000, 2_500), () => {
    if (leader.host.epoch !== epoch) return
    const others = othersThan(context, leader)
    cut(context, bothWays([leader], others), 1_500)
    for (const other of others) restartAfter(context, other, world.between(0, 300))
  })
}

/** Starts a leadership transfer, then drops all peer messages to the old leader. */
export const transferUnheard: Strike = (context, leader) => {
  leader.stopCleanly(downMs(context))
  context.after(context.world.between(0, 15), () => {
    cut(context, oneWay(othersThan(context, leader), [leader]), 1_500)
  })
}

/** Delays messages to the leader, then drops messages from it. */
export const delayAnswers: Strike = (context, leader) => {
  const { world, network } = context
  const { name } = leader.host
  network.slowTo.set(name, world.between(100, 1_000))
  context.endAfter(4_000, () => network.slowTo.delete(name))
  context.after(world.between(500, 2_000), () => {
    cut(context, oneWay([leader], othersThan(context, leader)), world.between(1_000, 3_000))
  })
}

/**
 * Drops the datagrams to a leader until its lease has lapsed, while its streams carry on and all
 * disks are slow. Confirmations by the renewed lease then overtake those of an earlier round.
 */
export const lapseLease: FaultAction = (context) => {
  const { world, network, servers, setup, cues } = context
  const leader = servers.find(
    ({ isLeader, replica }) => isLeader && replica?.raft.config.reads === 'lease',
  )
  if (!leader) return false
  const lapseMs = world.between(...LAPSE) * TIMINGS[setup.timing].electionTimeoutMs
  network.datagramsLostTo.add(leader.host.name)
  context.endAfter(lapseMs, () => network.datagramsLostTo.delete(leader.host.name))
  context.after(lapseMs - CUE_MS, () => {
    slowAllDisks(context, LAPSE_SYNC_MS, LAPSE_SYNC_MS[1])
    cues.beforeRenewal?.(leader, CUE_MS)
  })
  return true
}

/** Some followers suspect a leader that is alive, and back off. */
export const silenceBriefly: Strike = (context, leader) => {
  const { world, setup } = context
  const others = world.shuffle(othersThan(context, leader))
  const ms = world.between(1, 2) * TIMINGS[setup.timing].suspectMs
  cut(context, oneWay([leader], others.slice(0, world.integer(1, Math.max(1, others.length)))), ms)
}

function restartAfter(context: FaultContext, server: ServerProcess, delayMs: number): void {
  const { host } = server
  const { epoch } = host
  context.after(delayMs, () => {
    if (host.epoch === epoch && host.isUp) server.kill(context.world.between(10, 200))
  })
}

/** Faults that strike while a follower holds a read lease. Most hide a change from that follower. */
import { evictLine } from '../../../../../src/protocol/commands/removal-lines.ts'
import { holdsLease } from '../../checks/holders.ts'
import { ask } from '../../clients/ask.ts'
import { type ServerProcess, TIMINGS } from '../../clusters/processes.ts'
import { Host } from '../../environment/host.ts'
import type { FaultAction, FaultContext } from '../context.ts'
import { LEASE_DRIFT_MAX } from './clocks.ts'
import { removeMember } from './data-loss.ts'
import { stall } from './disks.ts'
import { changeReadMode } from './leases.ts'
import { bothWays, cut, oneWay } from './network.ts'
import { kill, losePower, stopCleanly } from './processes.ts'
import { othersThan, strikeOne } from './targets.ts'

/** A lease with this much time left can outlast a restart. */
const FRESH_MS = { all: 170, cachedHits: 100, none: Number.POSITIVE_INFINITY } as const

export type HolderStrike = (
  context: FaultContext,
  holder: ServerProcess,
  leader: ServerProcess,
) => void

/** The fault lasts about as long as a lease, or up to three times as long. */
export function onHolder(strike: HolderStrike): FaultAction {
  return (context) => {
    const { world, servers, setup } = context
    const leader = servers.find(({ isLeader }) => isLeader)
    if (!leader) return false
    const lastsMs = world.between(0.1, 1) * TIMINGS[setup.timing].electionTimeoutMs
    return strikeOne(context, servers.filter(holdsLease), (_, holder) =>
      strike({ ...context, lastsMs }, holder, leader),
    )
  }
}

function hideFrom(context: FaultContext, holder: ServerProcess): void {
  const linksOf = context.world.pick([oneWay, bothWays])
  cut(context, linksOf(othersThan(context, holder), [holder]))
}

export const cutOff: HolderStrike = (context, holder, leader) => {
  if (context.world.chance(0.7)) hideFrom(context, holder)
  else cut(context, oneWay([holder], [leader]))
}

export const restart: HolderStrike = (context, holder) =>
  context.world.pick([kill, losePower, stopCleanly])(context, holder)

/**
 * Just after a grant, another process has the holder's ID, data and address, and busy clients.
 * checks/holders.ts goes on checking the first process.
 */
export const clone: HolderStrike = (context, holder, leader) => {
  const { world, network, after } = context
  const { host, replica } = holder
  if (!holdsLease(holder)) return
  const freshMs = FRESH_MS[replica?.raft.leaseScope ?? 'none']
  if (!replica?.raft.holdsFollowerLease(host.monotonicMs + freshMs, host.wallMs))
    return after(5, () => clone(context, holder, leader))
  holder.kill(0)
  const io = new Host(world, network, 'clone-client').boot()
  ask(world, io, leader.host, 'set session:clone 0 0 1\r\nv\r\n', () => {})
  for (let ms = 20; ms < freshMs; ms += 10)
    after(ms, () => ask(world, io, host, 'get absent\r\n', () => {}))
}

export const drift: HolderStrike = (context, holder, leader) => {
  holder.host.setClockRate(1 - LEASE_DRIFT_MAX)
  leader.host.setClockRate(1 + LEASE_DRIFT_MAX)
  hideFrom(context, holder)
}

export const remove: HolderStrike = (context, holder) => {
  hideFrom(context, holder)
  removeMember({ ...context, target: holder })
}

export const transfer: HolderStrike = (context, holder, { id, replica }) => {
  if (context.world.chance(0.7)) hideFrom(context, holder)
  replica?.admin.transferLeadershipFrom(id ?? '')
}

/** The promises of some voters have lapsed, so only the leader's own promise prevents an election. */
export const stepDown: HolderStrike = (context, holder, leader) => {
  const { servers, setup } = context
  const others = othersThan(context, leader).filter((server) => server !== holder)
  const lapseMs = 1.05 * TIMINGS[setup.timing].electionTimeoutMs
  cut(context, oneWay([leader], others.slice(0, Math.floor((servers.length - 1) / 2))), lapseMs)
  context.after(lapseMs, () => {
    hideFrom(context, holder)
    leader.replica?.raft.stepDown()
    leader.replica?.admin.campaign()
  })
}

/** The leader dies just after the other voters have received `reads quorum`. */
export const endLeases: HolderStrike = (context, holder, leader) => {
  hideFrom(context, holder)
  changeReadMode(context, leader)
  context.after(context.world.between(1, 20), () => leader.host.isUp && kill(context, leader))
}

/** The leader resends what the holder has only in memory, which a compaction turns into a snapshot. */
export const resend: HolderStrike = (context, holder) => {
  stall(context, holder)
  context.after(context.world.between(20, 150), () => {
    const streams = [...context.network.streams].filter(({ host }) => host === holder.host)
    for (const stream of streams) context.network.breakStream(stream)
  })
}

/** The leader evicts the pages, whose next writes are fills, while the holder is slow to apply that. */
export const evictPages: HolderStrike = (context, { host }, { replica }) => {
  if (!replica) return
  const { items } = replica.machine
  const pages = [...items].filter(([key]) => key.startsWith('page:steady'))
  if (pages.length === 0) return
  host.syncDelayMs = [60, 95]
  context.endAfter(100, () => {
    host.syncDelayMs = host.usualSyncDelayMs
  })
  replica.proposeInternal(evictLine(pages.map(([key, item]) => ({ ...item, key }))), 1)
}

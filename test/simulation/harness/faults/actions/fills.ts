/** Faults at a leader that has just acknowledged a fill, so that the fill or its reply is lost or late. */
import { type ServerProcess, TIMINGS } from '../../clusters/processes.ts'
import type { FaultContext } from '../context.ts'
import { slowAllDisks } from './disks.ts'
import { holdBatches } from './forwarding.ts'
import { cut, oneWay } from './network.ts'
import { peersOf, type Strike } from './targets.ts'

const LOSE_UNSYNCED = { contents: 'lose', names: 'keep' } as const
/** How long a fault waits for a successor, in election timeouts. */
const SUCCESSION = 2.7

export const loseGroupPower: Strike = (context, leader) => {
  for (const server of [leader, ...peersOf(context, leader)]) {
    if (server.host.isUp) server.losePower(LOSE_UNSYNCED, context.world.between(10, 200))
  }
}

export const loseLeaderPower: Strike = (context, leader) => {
  const { world } = context
  context.after(world.between(0, 4), () => {
    for (const server of [leader, ...peersOf(context, leader).filter(() => world.chance(0.2))]) {
      if (server.host.isUp) server.losePower(LOSE_UNSYNCED, world.between(10, 300))
    }
  })
}

export const muteLeader: Strike = (context, leader) => {
  const deaf = peersOf(context, leader).filter(() => context.world.chance(0.8))
  cut(context, oneWay([leader], deaf), timeouts(context, 0.15, 3))
}

/** The leader's replies arrive while its successor is still syncing the same writes. */
export const delayLeader: Strike = (context, leader) => {
  deposeByDelay(context, leader, (links) => {
    const lastsMs = timeouts(context, 1.3)
    slowAllDisks(context, [100, 300], lastsMs)
    context.after(lastsMs, () => restore(context, links))
  })
}

/** The leader's replies arrive before its successor has received the same writes. */
export const delayBatches: Strike = (context, leader) => {
  const { slowLinks } = context.network
  const followers = peersOf(context, leader)
  const releases = followers.map((follower) => holdBatches(context, follower))
  const finish = (links: readonly string[]): void => {
    for (const link of links) slowLinks.delete(link)
    context.after(timeouts(context, 1.3, 2.3), () => {
      for (const release of releases) release()
      restore(context, links)
    })
  }
  // While its heartbeats still arrive, the leader serves reads beside fills that will be lost.
  for (const link of oneWay([leader], followers)) slowLinks.set(link, timeouts(context, 2.3, 3))
  context.after(context.world.between(0, 200), () => deposeByDelay(context, leader, finish))
}

/** The successor refuses some batches, as if it were throttled, which leaves gaps in a session. */
export const refuseBatches: Strike = (context, leader) => {
  const { world } = context
  leader.stopCleanly(50)
  awaitSuccessor(context, leader, (successor) => {
    const proposer = successor?.replica?.proposer
    if (!proposer) return
    const admitRun = proposer.admitRun.bind(proposer)
    let isRefusing = true
    proposer.admitRun = (...run) => (isRefusing && world.chance(0.8) ? null : admitRun(...run))
    context.endAfter(300, () => {
      isRefusing = false
    })
  })
}

/** Drops the leader's datagrams and delays its streams. The caller restores the links. */
function deposeByDelay(
  context: FaultContext,
  leader: ServerProcess,
  onDeposed: (links: readonly string[]) => void,
): void {
  const links = oneWay([leader], peersOf(context, leader))
  for (const link of links) {
    context.network.datagramCuts.add(link)
    context.network.slowLinks.set(link, timeouts(context, 1.7, SUCCESSION))
  }
  awaitSuccessor(context, leader, () => onDeposed(links))
}

function restore({ network }: FaultContext, links: readonly string[]): void {
  for (const link of links) {
    network.datagramCuts.delete(link)
    network.slowLinks.delete(link)
  }
}

/** @param onEnd Gets no server if none is elected in time. */
function awaitSuccessor(
  context: FaultContext,
  leader: ServerProcess,
  onEnd: (successor: ServerProcess | undefined) => void,
): void {
  const endMs = context.world.nowMs + timeouts(context, SUCCESSION)
  const poll = (): void => {
    const successor = peersOf(context, leader).find(({ isLeader }) => isLeader)
    if (successor || context.world.nowMs >= endMs) onEnd(successor)
    else context.after(1, poll)
  }
  poll()
}

/** Draws a time between two multiples of the election timeout. */
function timeouts({ world, setup }: FaultContext, low: number, high = low): number {
  return world.between(low, high) * TIMINGS[setup.timing].electionTimeoutMs
}

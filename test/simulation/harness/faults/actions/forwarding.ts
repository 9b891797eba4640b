/**
 * Occasionally delays, duplicates and reorders forwarded writes, beyond what streams do. Each batch
 * has a sequence number, and must still be applied exactly once and in order.
 */

import { VOID } from '../../../../../src/protocol/commands/session-lines.ts'
import type { Forward, PeerMessage } from '../../../../../src/server/peers/peer-messages.ts'
import type { Replica } from '../../../../../src/server/replica/replica.ts'
import type { ServerProcess } from '../../clusters/processes.ts'
import type { FaultAction, FaultContext } from '../context.ts'
import { onEachReplica } from './targets.ts'

const LATE_RATIO = 0.03
const TWICE_RATIO = 0.03
const LATE_MS = [0.1, 300] as const

export const reorderBatches: FaultAction = (context) => {
  onEachReplica(context, (server, replica) => intercept(context, server, replica))
  return true
}

function intercept(
  { world, isStopped }: FaultContext,
  server: ServerProcess,
  replica: Replica,
): void {
  const receive = replica.receive.bind(replica)
  const comeLate = (message: PeerMessage, isWanted = () => true) =>
    world.after(world.between(...LATE_MS), () => {
      if (server.replica === replica && server.host.isUp && isWanted()) receive(message)
    })
  let proposedCount = 0
  const proposeRun = replica.proposer.proposeRun.bind(replica.proposer)
  replica.proposer.proposeRun = (run, commands, pace) => {
    const entry = proposeRun(run, commands, pace)
    if (!('refused' in entry)) proposedCount += countWrites(commands)
    return entry
  }
  replica.receive = (message) => {
    if (message.type !== 'forward' || !message.session || isStopped()) return receive(message)
    if (world.chance(LATE_RATIO)) return comeLate(withOwnBytes(message))
    if (!world.chance(TWICE_RATIO)) return receive(message)
    // A sender counts its transmissions, and a stream delivers each at most once. A refusal thus
    // proves that the write is not stored, so only an accepted message may be duplicated.
    let isAccepted = false
    // Only the original should get a reply, so the duplicate has an unknown sender.
    comeLate({ ...withOwnBytes(message), from: 'nobody' }, () => isAccepted)
    const acceptedCount =
      proposedCount + countWrites(message.requests.map(({ command }) => command))
    receive(message)
    isAccepted = proposedCount === acceptedCount
  }
}

function countWrites(commands: readonly Buffer[]): number {
  return commands.filter((command) => !command.equals(VOID)).length
}

/** Holds back the batches that are forwarded to a server. @returns a function that delivers them. */
export function holdBatches({ isStopped }: FaultContext, server: ServerProcess): () => void {
  const { replica, host } = server
  const { epoch } = host
  if (!replica) return () => {}
  const receive = replica.receive.bind(replica)
  const held: Forward[] = []
  let isHolding = true
  replica.receive = (message) => {
    if (isHolding && !isStopped() && message.type === 'forward' && message.session)
      held.push(withOwnBytes(message))
    else receive(message)
  }
  return () => {
    isHolding = false
    host.run(epoch, () => {
      if (server.replica === replica) for (const message of held) receive(message)
    })
  }
}

/** Copies the commands, because receive buffers are reused. */
function withOwnBytes(message: Forward): Forward {
  const requests = message.requests.map(({ id, command }) => ({
    id,
    command: Buffer.from(command),
  }))
  return { ...message, requests }
}

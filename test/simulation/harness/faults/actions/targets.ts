/** Chooses whom a fault strikes, and for how long. */
import type { Replica } from '../../../../../src/server/replica/replica.ts'
import type { BalancerProcess, ServerProcess } from '../../clusters/processes.ts'
import type { FaultAction, FaultContext } from '../context.ts'

export type Strike<Victim = ServerProcess> = (context: FaultContext, victim: Victim) => void

export function onAny(strike: Strike): FaultAction {
  return onServer(() => true, strike)
}

export function onRunning(strike: Strike): FaultAction {
  return onServer(({ host }) => host.isUp, strike)
}

export function onLeader(strike: Strike): FaultAction {
  return onServer(({ isLeader }) => isLeader, strike)
}

export function onBalancer(strike: Strike<BalancerProcess>): FaultAction {
  return (context) => {
    const running = context.balancers.filter(({ host }) => host.isUp)
    return strikeOne(context, running, strike)
  }
}

export function onAll(strike: Strike): FaultAction {
  return (context) => {
    for (const server of context.servers) if (server.host.isUp) strike(context, server)
    return true
  }
}

function onServer(isFit: (server: ServerProcess) => boolean, strike: Strike): FaultAction {
  return (context) => {
    const { target, servers } = context
    return strikeOne(context, (target ? [target] : servers).filter(isFit), strike)
  }
}

export function strikeOne<Victim>(
  context: FaultContext,
  candidates: readonly Victim[],
  strike: Strike<Victim>,
): boolean {
  if (candidates.length > 0) strike(context, context.world.pick(candidates))
  return candidates.length > 0
}

/** Calls back once for each replica, including those of later starts, until the faults stop. */
export function onEachReplica(
  { servers, watch }: FaultContext,
  onReplica: (server: ServerProcess, replica: Replica) => void,
): void {
  const known = new WeakSet<Replica>()
  watch(() => {
    for (const server of servers) {
      const { replica } = server
      if (!replica || known.has(replica)) continue
      known.add(replica)
      onReplica(server, replica)
    }
  })
}

export function othersThan({ servers }: FaultContext, server: ServerProcess): ServerProcess[] {
  return servers.filter((other) => other !== server)
}

/** The other servers of the same Raft group. */
export function peersOf(context: FaultContext, server: ServerProcess): ServerProcess[] {
  return othersThan(context, server).filter(({ group }) => group === server.group)
}

/** How long a process stays down. */
export function downMs({ world, lastsMs }: FaultContext): number {
  return lastsMs ?? (world.chance(0.7) ? world.between(50, 1_500) : world.between(1_500, 8_000))
}

/** How long any other fault lasts. */
export function lastingMs({ world, lastsMs }: FaultContext): number {
  return lastsMs ?? (world.chance(0.75) ? world.between(100, 2_000) : world.between(2_000, 8_000))
}

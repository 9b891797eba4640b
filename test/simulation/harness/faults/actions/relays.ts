/** Faults that strike while a starting member relays its clients' requests, or just as those return. */
import type { ServerProcess } from '../../clusters/processes.ts'
import type { SimStream } from '../../environment/network.ts'
import type { FaultAction, FaultContext } from '../context.ts'
import { stall } from './disks.ts'
import { bothWays, cut, isolate, oneWay } from './network.ts'
import { kill, losePower, pause, stopCleanly } from './processes.ts'
import { lastingMs, strikeOne } from './targets.ts'

interface Relaying {
  readonly member: ServerProcess
  readonly target: ServerProcess
  /** The member's ends. */
  readonly tunnels: readonly SimStream[]
}

type RelayStrike = (context: FaultContext, relaying: Relaying) => void

const stallTunnels: RelayStrike = (context, { tunnels }) => {
  for (const tunnel of tunnels) tunnel.isStalled = true
  context.endAfter(lastingMs(context), () => {
    for (const tunnel of tunnels) tunnel.isStalled = false
  })
}

const STRIKES: readonly RelayStrike[] = [
  ...[kill, losePower, pause, stopCleanly, isolate, stall].map(
    (strike): RelayStrike =>
      (context, { target }) =>
        strike(context, target),
  ),
  (context, { member, target }) => cut(context, bothWays([member], [target])),
  (context, { member, target }) => cut(context, oneWay([target], [member])),
  (_, { target }) => void target.replica?.admin.transferLeadership(),
  (context, { member }) => stopCleanly(context, member),
  ({ network }, { tunnels }) => {
    for (const tunnel of tunnels) network.breakStream(tunnel)
  },
]

/** Restarts a member with a slow load, and strikes during that load or at its end. */
export const disturbRelay: FaultAction = (context) => {
  const { world, servers } = context
  const running = (context.target ? [context.target] : servers).filter(({ replica }) => replica)
  return strikeOne(context, running, (_, member) => {
    const loadMs = world.between(1_000, 3_000)
    const untilMs = world.nowMs + loadMs
    member.host.isLoadDelayed = () => world.nowMs < untilMs && !context.isStopped()
    world.pick([kill, losePower, stopCleanly])(
      { ...context, lastsMs: world.between(10, 300) },
      member,
    )
    const strikeMs = loadMs + (world.chance(0.5) ? world.between(-30, 200) : world.between(-700, 0))
    context.after(strikeMs, () => {
      const relaying = relayingAt(context, member)
      const strike = world.chance(0.3) ? stallTunnels : world.pick(STRIKES)
      if (relaying) strike(context, relaying)
    })
  })
}

function relayingAt({ servers, network }: FaultContext, member: ServerProcess): Relaying | null {
  const tunnels = [...network.streams].filter(
    ({ host, isRelay }) => host === member.host && isRelay,
  )
  const used = tunnels.find(({ remote }) => remote.host === member.relayTarget?.host)
  const target = servers.find(({ host }) => host === used?.peer?.host)
  return target ? { member, target, tunnels } : null
}

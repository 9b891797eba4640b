/**
 * The nemesis kills, pauses and restarts a cluster's processes and sends them junk, with up to two
 * faults at a time. It heals every fault before it returns.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { type ProcessCluster, type ServerProcess, TestCluster } from '../../support/cluster.ts'
import { dice } from './dice.ts'
import { openJunkStreams, sendJunkDatagrams } from './junk.ts'

export interface Fault {
  readonly name: string
  readonly weight: number
  /** No other fault may run concurrently. */
  readonly isAlone?: boolean
  /** Whether it must be the next fault, whatever its weight. */
  readonly isDue?: () => boolean
  /** Injects the fault and heals it. @returns false if there was no target. */
  readonly run: () => Promise<boolean>
}

export interface FaultEvent {
  readonly name: string
  readonly startMs: number
  endMs: number
}

/** Longer than every server and load balancer timeout, and than most client timeouts. */
const STOPPED_MS = [3_000, 5_000] as const
/** From a fraction of a follower's lease to a few leases. */
export const BRIEF_MS = [10, 500] as const
const BETWEEN_MS = [100, 1_000] as const
const AT_ONCE_MAX = 2
const AT_ONCE_CHANCE = 0.4

/** The load balancer, as the target of a fault. */
export const BALANCER = 'load balancer'

export class Nemesis {
  readonly events: FaultEvent[] = []
  readonly #cluster: ProcessCluster
  readonly #faults: readonly Fault[]
  readonly #running = new Set<Promise<void>>()
  /** The targets of the running faults. */
  readonly #busy = new Set<unknown>()
  #failure: unknown = null
  isStopped = false

  constructor(cluster: ProcessCluster, createFaults: (nemesis: Nemesis) => readonly Fault[]) {
    this.#cluster = cluster
    this.#faults = createFaults(this)
  }

  /** Injects faults until `untilMs` or until stopped, and then waits for them to heal. */
  async run(untilMs: number): Promise<void> {
    while (!this.isStopped && performance.now() < untilMs) {
      await delay(dice.between(...BETWEEN_MS))
      if (performance.now() >= untilMs) break
      const fault = this.#faults.find(({ isDue }) => isDue?.()) ?? this.#draw()
      if (fault.isAlone) await this.#healed()
      this.#start(fault)
      const isFull = fault.isAlone || this.#running.size >= AT_ONCE_MAX
      if (isFull || !dice.chance(AT_ONCE_CHANCE)) await this.#healed()
      if (this.#failure !== null) break
    }
    await this.#healed()
    if (this.#failure !== null) throw this.#failure
  }

  #draw(): Fault {
    let at = Math.random() * this.#faults.reduce((sum, { weight }) => sum + weight, 0)
    for (const fault of this.#faults) {
      at -= fault.weight
      if (at < 0) return fault
    }
    return dice.pick(this.#faults)
  }

  #start(fault: Fault): void {
    const event = { name: fault.name, startMs: performance.now(), endMs: Infinity }
    const running = fault.run().then(
      (isDone) => {
        event.endMs = performance.now()
        if (!isDone) this.events.splice(this.events.indexOf(event), 1)
      },
      (error) => {
        this.#failure ??= error
      },
    )
    this.events.push(event)
    const whole = running.then(() => void this.#running.delete(whole))
    this.#running.add(whole)
  }

  async #healed(): Promise<void> {
    await Promise.all(this.#running)
  }

  // ---------------------------------------------------------------- for faults

  /** Applies `act` to a candidate that has no other fault. @returns false if there is none. */
  async with<T>(candidates: readonly T[], act: (one: T) => Promise<void>): Promise<boolean> {
    const free = candidates.filter((one) => !this.#busy.has(one))
    if (free.length === 0) return false
    const one = dice.pick(free)
    this.#busy.add(one)
    try {
      await act(one)
    } finally {
      this.#busy.delete(one)
    }
    return true
  }

  /** Empty if no leader is known. */
  async leaders(): Promise<ServerProcess[]> {
    const leader = await this.#cluster.findLeader().catch(() => undefined)
    return leader ? [leader] : []
  }
}

/** Faults of processes, wherever they run. */
export function processFaults(cluster: ProcessCluster, nemesis: Nemesis): Fault[] {
  const { servers } = cluster

  const killAndRestart = async (server: ServerProcess) => {
    await cluster.killServer(server)
    await delay(dice.between(20, 1_500))
    cluster.startServer(server)
    // Sometimes kill it again during startup.
    if (!dice.chance(0.25)) return
    await delay(dice.between(0, 400))
    await cluster.killServer(server)
    await delay(dice.between(20, 500))
    cluster.startServer(server)
  }
  const stopAndContinue = (server: ServerProcess) => pause(server, dice.between(...STOPPED_MS))

  return [
    {
      name: 'kill -9 of a server',
      weight: 5,
      run: () => nemesis.with(servers, killAndRestart),
    },
    {
      name: 'kill -9 of the leader',
      weight: 5,
      run: async () => nemesis.with(await nemesis.leaders(), killAndRestart),
    },
    {
      name: 'leader stopped gracefully (SIGTERM)',
      weight: 4,
      run: async () =>
        nemesis.with(await nemesis.leaders(), async (server) => {
          await cluster.killServer(server, 'SIGTERM')
          await delay(dice.between(20, 1_500))
          cluster.startServer(server)
        }),
    },
    {
      name: 'leader stopped for 3 to 5 s',
      weight: 4,
      run: async () => nemesis.with(await nemesis.leaders(), stopAndContinue),
    },
    {
      name: 'server stopped for 3 to 5 s',
      weight: 1,
      run: () => nemesis.with(servers, stopAndContinue),
    },
    ...(cluster instanceof TestCluster ? [balancerFault(cluster, nemesis)] : []),
    {
      name: 'kill -9 of all servers at once',
      weight: 2,
      isAlone: true,
      run: async () => {
        const isBalancerToo = cluster instanceof TestCluster && dice.chance(0.3)
        await Promise.all([
          ...servers.map((server) => cluster.killServer(server)),
          ...(isBalancerToo ? [cluster.killBalancer()] : []),
        ])
        await delay(dice.between(0, 500))
        for (const server of dice.shuffle(servers)) {
          cluster.startServer(server)
          await delay(dice.between(0, 400))
        }
        if (isBalancerToo) cluster.startBalancer()
        return true
      },
    },
  ]
}

/** Pauses that end shortly before or after a lease does. */
export function briefPauses({ servers }: ProcessCluster, nemesis: Nemesis): Fault[] {
  return [
    {
      name: 'server stopped briefly',
      weight: 25,
      run: () => nemesis.with(servers, (server) => pause(server, dice.between(...BRIEF_MS))),
    },
  ]
}

async function pause({ process }: ServerProcess, ms: number): Promise<void> {
  process?.kill('SIGSTOP')
  await delay(ms)
  process?.kill('SIGCONT')
}

function balancerFault(cluster: TestCluster, nemesis: Nemesis): Fault {
  return {
    name: 'kill -9 of the load balancer',
    weight: 3,
    run: () =>
      nemesis.with([BALANCER], async () => {
        await cluster.killBalancer()
        await delay(dice.between(20, 3_000))
        cluster.startBalancer()
      }),
  }
}

/** Junk, for a cluster on loopback. */
export function junkFaults(cluster: ProcessCluster): Fault[] {
  const datagramPorts = cluster.servers.map(({ sport }) => sport)
  const streamPorts = cluster.servers.flatMap(({ sport, cport }) => [sport, cport])
  if (cluster instanceof TestCluster) {
    datagramPorts.push(cluster.lbsport)
    streamPorts.push(cluster.lbcport)
  }
  return [
    {
      name: 'junk datagrams',
      weight: 3,
      run: async () => {
        await sendJunkDatagrams(datagramPorts, 500)
        return true
      },
    },
    {
      name: 'junk streams',
      weight: 3,
      run: async () => {
        await openJunkStreams(streamPorts, 40)
        return true
      },
    },
  ]
}

/**
 * Load balancers and servers in virtual time. The real `Coordinator` and `BalancerLink` exchange
 * encoded datagrams, which a test can delay, duplicate, drop and reorder. A server is reduced to
 * its on-disk state, and the leader is computed instead of elected.
 */
import type { Address, Io } from '../../../src/io/io.ts'
import type { ClusterRecord } from '../../../src/lb/bootstrap.ts'
import { type Action, Coordinator } from '../../../src/lb/coordinator.ts'
import {
  type Ack,
  decodeToBalancer,
  decodeToServer,
  encodeDatagram,
  expandAck,
  type Report,
  type ToBalancer,
  type ToServer,
} from '../../../src/protocol/cluster/balancer.ts'
import { parseObject } from '../../../src/protocol/cluster/shape.ts'
import { BalancerLink } from '../../../src/server/discovery/balancer-link.ts'
import { ManualTimers } from '../io/manual-timers.ts'

const TICK_MS = 100
const FORM_MS = 60

/** A server's on-disk state. */
export interface Data {
  id: string
  cluster: string | null
  lastIndex: number
}

export interface Net {
  /** Delay of each datagram, in milliseconds. */
  readonly delay: () => number
  readonly isLost: () => boolean
  readonly isDoubled: () => boolean
}

const GOOD_NET: Net = { delay: () => 1, isLost: () => false, isDoubled: () => false }

export class BalancerNetwork extends ManualTimers {
  readonly balancers = new Map<string, BalancerHost>()
  readonly servers: ServerHost[] = []
  /** Voter IDs by cluster. */
  readonly voters = new Map<string, Set<string>>()
  readonly net: Net
  #count = 0

  constructor(net = GOOD_NET) {
    super(1_000_000)
    this.net = net
  }

  name(prefix: string): string {
    return `${prefix}${this.#count++}`
  }

  run(ms: number): this {
    const endMs = this.nowMs + ms
    while (this.fireNext(endMs)) {}
    return this
  }

  deliver(fn: () => void): void {
    if (this.net.isLost()) return
    this.after(this.net.delay(), fn)
    if (this.net.isDoubled()) this.after(this.net.delay(), fn)
  }

  /** Starts or restarts a load balancer. Servers list the load balancers in creation order. */
  balancer(name: string, record: ClusterRecord | null = null): BalancerHost {
    this.balancers.get(name)?.stop()
    const balancer = new BalancerHost(this, name, record)
    this.balancers.set(name, balancer)
    return balancer
  }

  server(host: string, data: Data = { id: this.name('s'), cluster: null, lastIndex: 0 }) {
    const server = new ServerHost(this, host, data)
    this.servers.push(server)
    return server
  }

  /** Starts the voters of an existing cluster. */
  members(cluster: string, ...hosts: readonly string[]): ServerHost[] {
    return this.data(cluster, hosts.length).map((data, at) => this.server(hosts[at] ?? '', data))
  }

  data(cluster: string, count: number): Data[] {
    const all = Array.from({ length: count }, () => ({ id: this.name('m'), cluster, lastIndex: 9 }))
    this.voters.set(cluster, new Set(all.map(({ id }) => id)))
    return all
  }

  /** The oldest running voter, if a majority is running. */
  leaderOf(cluster: string | null): ServerHost | undefined {
    const voters = [...(this.voters.get(cluster ?? '') ?? [])]
    const there = voters.flatMap((id) => {
      const isIt = ({ data, isRunning }: ServerHost) =>
        isRunning && data.cluster === cluster && data.id === id
      return this.servers.find(isIt) ?? []
    })
    return 2 * there.length > voters.length ? there[0] : undefined
  }

  clusters(): string[] {
    const running = this.servers.filter(({ isRunning }) => isRunning)
    return [...new Set(running.map(({ data }) => data.cluster ?? 'none'))]
  }
}

export class BalancerHost {
  readonly name: string
  readonly #network: BalancerNetwork
  readonly #coordinator: Coordinator
  record: ClusterRecord | null
  #isRunning = true

  constructor(network: BalancerNetwork, name: string, record: ClusterRecord | null) {
    this.#network = network
    this.name = name
    this.record = record
    this.#coordinator = new Coordinator({
      nowMs: network.nowMs,
      record,
      random: () => 0,
      createClusterId: () => network.name('c'),
      directory: `/data/${name}`,
    })
    this.#tick()
  }

  #tick(): void {
    if (!this.#isRunning) return
    this.#perform(this.#coordinator.tick(this.#network.nowMs))
    this.#network.after(TICK_MS, () => this.#tick())
  }

  receive(bytes: Buffer, from: Address): void {
    const decoded = decodeToBalancer(bytes)
    if (!decoded) throw new Error(`not understood: ${bytes}`)
    const known = this.#coordinator.registry.get(decoded.server.id)?.report
    const message = decoded.type === 'lbAck' ? expandAck(decoded, known) : decoded
    if (message && this.#isRunning) {
      this.#perform(this.#coordinator.receive(this.#network.nowMs, message, from))
    }
  }

  #perform(actions: readonly Action[]): void {
    for (const action of actions) {
      if (action.kind === 'save') {
        this.record = action.record
        this.#coordinator.clusterSaved(action.record)
      } else {
        const bytes = encodeDatagram(action.message)
        this.#network.deliver(() => {
          for (const server of this.#network.servers) {
            if (server.host === action.to.host) server.receive(bytes, this.name)
          }
        })
      }
    }
  }

  why(): string {
    return this.#coordinator.whyNoLeader(this.#network.nowMs)
  }

  leader(): string | null {
    return this.#coordinator.leader(this.#network.nowMs)?.id ?? null
  }

  notes(): (string | null)[] {
    return this.#coordinator.status(this.#network.nowMs).map(({ note }) => note)
  }

  stop(): void {
    this.#isRunning = false
  }
}

export class ServerHost {
  readonly host: string
  readonly data: Data
  readonly said: string[] = []
  isRunning = true
  /** The reason, if the server stopped itself. */
  ended: string | null = null
  readonly #network: BalancerNetwork
  readonly #incarnation: string
  readonly #link: BalancerLink
  #isFrozen = false
  #missed: (() => void)[] = []

  constructor(network: BalancerNetwork, host: string, data: Data) {
    this.#network = network
    this.host = host
    this.data = data
    this.#incarnation = network.name('life')
    const say = (_: object, text: string) => void this.said.push(text)
    this.#link = new BalancerLink({
      io: {
        clock: { monotonicMs: () => network.nowMs, passedMs: () => network.nowMs, wallMs: () => 0 },
        timers: {
          after: (ms: number, fn: () => void) => network.after(ms, () => this.#whenAwake(fn)),
          soon: () => {},
        },
      } as unknown as Io,
      logger: { info: say, warn: say, error: say },
      balancers: [...network.balancers.keys()].map((name) => ({ host: name, port: 1 })),
      directory: `/data/${host}`,
      report: () => this.#report(),
      send: (message, to) => this.#send(message, to),
      onForm: (cluster) => this.#form(cluster),
      onCluster: (cluster) => this.#join(cluster),
      onCampaign: () => {},
      onSuperseded: (why) => this.#end(why),
      onCopy: (why) => this.#end(why),
    })
    this.#link.register()
  }

  #end(why: string): void {
    this.ended = why
    this.stop()
  }

  stop(): void {
    this.isRunning = false
    this.#link.stop()
  }

  /** Suspends the machine: datagrams and timers wait until `wake`. */
  freeze(): void {
    this.#isFrozen = true
  }

  wake(): void {
    this.#isFrozen = false
    for (const fn of this.#missed.splice(0)) fn()
  }

  #whenAwake(fn: () => void): void {
    if (this.#isFrozen) this.#missed.push(fn)
    else fn()
  }

  receive(bytes: Buffer, from: string): void {
    const message = decodeToServer(parseObject(bytes.toString()))
    if (!message) throw new Error(`not understood: ${bytes}`)
    this.#whenAwake(() => {
      if (this.isRunning) this.#link.receive(message as ToServer, { host: from, port: 1 })
    })
  }

  #send(message: ToBalancer | Ack, to: Address): void {
    const bytes = encodeDatagram(message)
    const from = { host: this.host, port: 2 }
    this.#network.deliver(() => this.#network.balancers.get(to.host)?.receive(bytes, from))
  }

  #report(): Report {
    const { id, cluster, lastIndex } = this.data
    const leader = cluster === null ? undefined : this.#network.leaderOf(cluster)
    const isVoter = this.#network.voters.get(cluster ?? '')?.has(id) ?? false
    const address = { cip: this.host, cport: 1, sip: this.host, sport: 2 }
    return {
      id,
      ...address,
      cluster,
      life: this.#incarnation,
      requestCount: 0,
      voter: isVoter,
      role: leader === this ? 'leader' : 'follower',
      leader: leader?.data.id ?? null,
      term: 1,
      lastTerm: 1,
      lastIndex,
      commitIndex: lastIndex,
      appliedIndex: lastIndex,
    }
  }

  #form(cluster: string): void {
    if (this.data.lastIndex > 0) return
    this.#network.after(FORM_MS, () => {
      if (!this.isRunning) return
      Object.assign(this.data, { cluster, lastIndex: 1 })
      this.#network.voters.set(cluster, new Set([this.data.id]))
      this.#link.register()
    })
  }

  #join(cluster: string): void {
    this.data.cluster ??= cluster
    if (this.data.cluster !== cluster || this.data.lastIndex > 0) return
    if (!this.#network.leaderOf(cluster)) return // no leader to add it
    this.data.lastIndex = 1
    this.#network.voters.get(cluster)?.add(this.data.id)
  }
}

/**
 * Simulated memcached clients (text or binary protocol). Each uses one connection at a time,
 * sometimes pipelines requests, and records every request and reply in the history.
 */
import { askBalancers } from '../../../../src/client/balancer-client.ts'
import type { Address, Stream } from '../../../../src/io/io.ts'
import {
  BALANCER_CLIENT_PORT,
  CLIENT_PORT,
  type Process,
  REQUEST_TIMEOUT_MS,
} from '../clusters/processes.ts'
import { BinaryCodec } from '../codecs/binary-codec.ts'
import { describe, encode } from '../codecs/requests.ts'
import { type Answer, type Codec, TextCodec } from '../codecs/text-codec.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import type { HistoryEntry } from '../linearizability/search.ts'
import { type Mix, Workload } from './workload.ts'

/** Ranges from below the server's request timeout to well above it. */
const TIMEOUT_MS = [REQUEST_TIMEOUT_MS / 2, 2 * REQUEST_TIMEOUT_MS] as const
const BATCH_MAX = 6
/** Maximum requests in flight. */
const PIPELINED_MAX = 24
/**
 * Factor by which clients speed up right after a fault, when bugs are most likely to show, and
 * while the run is behind its target operation count.
 */
const SPEEDUP = 4
const SPEEDUP_MS = 1_500
const OPERATIONS_PER_MS = 290 / 60_000

export interface ClientStats {
  operationCount: number
  storedCount: number
  refusedCount: number
  unknownCount: number
  /** Replies that are malformed or do not match their request. */
  readonly surprises: string[]
}

export function emptyStats(): ClientStats {
  return { operationCount: 0, storedCount: 0, refusedCount: 0, unknownCount: 0, surprises: [] }
}

/** A request in flight, with one history entry per key. */
type Request = readonly HistoryEntry[]

export class SimClient {
  readonly host: Host
  readonly #world: World
  readonly #servers: readonly Process[]
  readonly #balancers: readonly Address[]
  readonly #keys: readonly string[]
  readonly #history: HistoryEntry[]
  readonly #stats: ClientStats
  readonly #io: ReturnType<Host['boot']>
  readonly #workload: Workload
  #stream: Stream | null = null
  #codec: Codec = new TextCodec()
  #waiting: Request[] = []
  #generation = 0
  isStopped = false
  /** Fraction of connections that use the binary protocol. */
  binaryRatio = 0.3
  readonly #thinkMs: number
  /** Probability of sending another request before the reply arrives. */
  readonly #pipelineRatio: number
  readonly #faultMs: () => number

  constructor(
    world: World,
    network: SimNetwork,
    name: string,
    servers: readonly Process[],
    balancerNames: readonly string[],
    keys: readonly string[],
    history: HistoryEntry[],
    stats: ClientStats,
    thinkMs: number,
    mix: Mix,
    /** A reader is never blocked by its own pending write, so it can observe stale reads. */
    isReader: boolean,
    faultMs: () => number,
  ) {
    this.#world = world
    this.host = new Host(world, network, name)
    this.#io = this.host.boot()
    this.#servers = servers
    this.#balancers = balancerNames.map((host) => ({ host, port: BALANCER_CLIENT_PORT }))
    this.#keys = keys
    this.#history = history
    this.#stats = stats
    this.#thinkMs = thinkMs
    this.#workload = new Workload(world.random, name, mix, isReader)
    this.#pipelineRatio = world.pick([0.1, 0.3, 0.9])
    this.#faultMs = faultMs
    this.#think()
  }

  #think(): void {
    if (this.isStopped) return
    const world = this.#world
    const isBehind = this.#stats.operationCount < world.nowMs * OPERATIONS_PER_MS
    const isSpedUp = isBehind || world.nowMs - this.#faultMs() < SPEEDUP_MS
    const delayMs =
      -Math.log(1 - world.random()) * (isSpedUp ? this.#thinkMs / SPEEDUP : this.#thinkMs)
    world.after(delayMs, () => this.#act())
  }

  #act(): void {
    if (this.isStopped || this.#waiting.length > 0) return
    const isMoving = !this.#stream || this.#world.chance(0.1)
    if (isMoving && this.#world.chance(0.2)) return this.#askBalancers()
    if (isMoving) this.#connect(this.#chooseServer())
    this.#ask()
  }

  /** Asks the load balancers for a server, and falls back to a random one. */
  #askBalancers(): void {
    const go = (server: Address) => {
      if (this.isStopped || this.#waiting.length > 0) return
      this.#connect(server)
      this.#ask()
    }
    askBalancers(this.#io, this.#balancers, 'get-servers', readServer).then(go, () =>
      go(this.#chooseServer()),
    )
  }

  #ask(): void {
    const count = this.#world.chance(0.3) ? this.#world.integer(2, BATCH_MAX) : 1
    let bytes = ''
    for (let sent = 0; sent < count; sent++) bytes += this.#begin()
    this.#stream?.write(bytes + this.#codec.end())
    const generation = ++this.#generation
    this.#world.after(this.#world.between(...TIMEOUT_MS), () => {
      if (generation === this.#generation && this.#waiting.length > 0) this.#giveUp('no answer')
    })
    this.#maybePipeline(generation)
  }

  #maybePipeline(generation: number): void {
    const world = this.#world
    if (!world.chance(this.#pipelineRatio)) return
    world.after(world.between(0, world.chance(0.7) ? 40 : 600), () => {
      const count = this.#waiting.length
      if (generation !== this.#generation || count === 0 || count >= PIPELINED_MAX) return
      this.#stream?.write(this.#begin() + this.#codec.end())
      this.#maybePipeline(generation)
    })
  }

  /** Prefers a running server, because a refused connection tests nothing. */
  #chooseServer(): Address {
    const running = this.#servers.filter(({ host }) => host.isUp)
    const isAny = running.length === 0 || this.#world.chance(0.1)
    const { host } = this.#world.pick(isAny ? this.#servers : running)
    return { host: host.name, port: CLIENT_PORT }
  }

  #connect(server: Address): void {
    this.#stream?.destroy()
    const onSurprise = (what: string) => this.#stats.surprises.push(what)
    const isBinary = this.#world.chance(this.binaryRatio)
    const codec = isBinary ? new BinaryCodec(this.#world.random, onSurprise) : new TextCodec()
    this.#codec = codec
    const stream = this.#io.network.connect(server, {
      onData: (chunk) => {
        if (this.#stream !== stream) return
        codec.push(chunk)
        for (let answer = codec.next(); answer; answer = codec.next()) this.#take(answer)
      },
      onEnd: () => this.#stream === stream && this.#giveUp('ended'),
      onClose: () => this.#stream === stream && this.#giveUp('closed'),
    })
    this.#stream = stream
  }

  /** Closes the connection; the outcome of its pending requests stays unknown. */
  #giveUp(why: string): void {
    for (const [entry] of this.#waiting as [HistoryEntry][]) {
      this.#stats.unknownCount++
      this.#world.trace(this.host.name, () => `${describe(entry)} -> unknown (${why})`)
    }
    const hadWaiting = this.#waiting.length > 0
    this.#waiting = []
    this.#stream?.destroy()
    this.#stream = null
    if (hadWaiting) this.#think()
  }

  #begin(): string {
    const world = this.#world
    const pickKey = () => world.pick(this.#keys)
    const key = pickKey()
    const codec = this.#codec
    let operation = this.#workload.draw(key)
    while (!codec.has(operation)) operation = this.#workload.draw(key)
    const isOnAll = operation.kind === 'flush_all'
    const keys =
      isOnAll || !codec.takesMany
        ? [isOnAll ? '*' : key]
        : this.#workload.keysFor(operation, key, pickKey)
    let after = this.#waiting.at(-1)?.at(-1)
    const request = keys.map((key) => {
      const entry: HistoryEntry = {
        key,
        client: this.host.name,
        operation,
        reply: undefined,
        startMs: world.nowMs,
        endMs: Number.POSITIVE_INFINITY,
        after,
      }
      after = entry
      return entry
    })
    this.#waiting.push(request)
    this.#history.push(...request)
    this.#stats.operationCount++
    const asked = () => forTrace(encode(keys, operation))
    world.trace(
      this.host.name,
      () => `${asked()} to ${this.#stream?.remote.host}, as ${codec.name}`,
    )
    return codec.ask(keys, operation)
  }

  #take(answer: Answer): void {
    const request = this.#waiting.shift()
    if (!request) return
    const { heard } = answer
    const [{ operation }] = request as [HistoryEntry]
    const asked = forTrace(
      encode(
        request.map(({ key }) => key),
        operation,
      ),
    )
    this.#world.trace(this.host.name, () => `${asked} -> ${heard}`)
    switch (answer.settle(request, this.#world.nowMs)) {
      case 'answered':
        for (const { key, reply } of request) {
          if (reply?.unique !== undefined) this.#workload.saw(key, reply.unique)
          if (reply?.status === 'STORED' || reply?.status === 'HD') this.#stats.storedCount++
        }
        break
      case 'refused':
        this.#stats.refusedCount++
        this.#history.splice(this.#history.lastIndexOf(request[0] as HistoryEntry), request.length)
        break
      case 'unknown':
        this.#stats.unknownCount++
        break
      case 'surprise':
        this.#stats.surprises.push(`${asked} -> ${heard}`)
    }
    if (this.#waiting.length === 0) this.#think()
  }
}

function forTrace(bytes: string): string {
  return bytes.trimEnd().replace('\r\n', ' ')
}

/** Parses the first server in a load balancer's reply. */
function readServer([line = '']: readonly string[]): Address {
  const [, host, port] = /^(.+):(\d+)$/.exec(line) ?? []
  if (!host || line.startsWith('SERVER_ERROR')) throw new Error(line)
  return { host, port: Number(port) }
}

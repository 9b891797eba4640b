/**
 * Clients that send deep pipelines of reads and writes for a few keys, to leaders and followers, in
 * the text, meta and binary protocols.
 *
 * Such histories are too long for the linearizability search. So each key has one writer, whose
 * values are increasing numbers, and a read is compared with two bounds: it must reflect the writes
 * that were known when it was sent or that precede it on its connection, and none that follow it.
 */
import type { Stream } from '../../../../src/io/io.ts'
import { PART_KEYS } from '../../../../src/server/memcached/get-reply.ts'
import { CLIENT_PORT, REQUEST_TIMEOUT_MS, type ServerProcess } from '../clusters/processes.ts'
import { BinaryCodec } from '../codecs/binary-codec.ts'
import { type Answer, type Codec, TextCodec } from '../codecs/text-codec.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import type { Operation } from '../linearizability/model.ts'
import type { HistoryEntry } from '../linearizability/search.ts'

const CLIENT_COUNT = 3
const KEYS_PER_CLIENT = 2
const DEPTH_MAX = 64
const IN_FLIGHT_MAX = 4 * DEPTH_MAX
/** In a round, all clients send this many bursts at about the same time. */
const BURSTS_PER_ROUND = 8
const SLOW_SYNC_MS = [10, 45] as const
/** Fraction of text reads that are a `gat` with so many keys that its reply is streamed. */
const STREAMED_RATIO = 0.003
/** Fills a part of a reply with misses. The key is short, because a line has a length limit. */
const ABSENT_KEYS = Array.from({ length: PART_KEYS }, () => '-')
/** Longer than a run. */
const TOUCH_S = 100_000

export interface DeepPipelinesOptions {
  /** The range of pauses between rounds. */
  readonly pauseMs: readonly [number, number]
  /** If so, only requests for the same key must keep their order. */
  readonly isSharded: boolean
  /** Whether items can disappear, so that a miss proves nothing. */
  readonly mayVanish: boolean
}

interface Write {
  readonly key: string
  outcome: 'answered' | 'refused' | 'unknown'
  /** The CAS unique in the first reply that had any for this write's value. */
  unique?: string
}

interface Read {
  readonly what: string
  readonly key: string
  /** The number of the write whose value it returned; 0 for a miss. */
  readonly number: number
  /** The writer's acknowledged writes up to this number took effect before the read. */
  readonly floor: number
  /** Writes beyond this number were sent after the read, on its connection. */
  readonly ceiling: number
}

interface Request {
  readonly entries: readonly HistoryEntry[]
  /** The number of the write; for a read, of the last write before it. */
  readonly number: number
  /** For each key of a read, the floor when it was sent; null for a write. */
  readonly floors: readonly number[] | null
}

interface Connection {
  readonly stream: Stream
  readonly codec: Codec
  readonly requests: Request[]
  /** Like `DeepPipelines.#known`, but only from the replies on this connection. */
  readonly known: Map<string, number>
}

interface Client {
  readonly name: string
  readonly io: ReturnType<Host['boot']>
  readonly keys: readonly string[]
  readonly writeRatio: number
  connection: Connection | null
}

export class DeepPipelines {
  isStopped = false
  readonly counts = { answered: 0, refused: 0, unknown: 0 }
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #options: DeepPipelinesOptions
  readonly #clients: readonly Client[]
  /** By number. Numbers start at 1. */
  readonly #writes: Write[] = [{ key: '', outcome: 'answered' }]
  readonly #reads: Read[] = []
  /** For each sequence of ordered writes, the highest number known to have taken effect. */
  readonly #known = new Map<string, number>()
  readonly #surprises: string[] = []

  constructor(
    world: World,
    network: SimNetwork,
    servers: readonly ServerProcess[],
    options: DeepPipelinesOptions,
  ) {
    this.#world = world
    this.#servers = servers
    this.#options = options
    this.#clients = Array.from({ length: CLIENT_COUNT }, (_, at) => {
      const name = `deep${at + 1}`
      const keys = Array.from({ length: KEYS_PER_CLIENT }, (_, key) => `${name}.${key + 1}`)
      const io = new Host(world, network, name).boot()
      return { name, io, keys, writeRatio: world.pick([0.1, 0.3, 0.5]), connection: null }
    })
    this.#pause()
  }

  get isIdle(): boolean {
    return this.#clients.every(({ connection }) => !connection?.requests.length)
  }

  /** Describes the first wrong reply; null if there is none. */
  violation(): string | null {
    for (const { what, key, number, floor, ceiling } of this.#reads) {
      const write = this.#writes[number]
      if (number > 0 && (write?.key !== key || write.outcome === 'refused')) {
        return `${what} returned ${number}, which was never stored there`
      }
      if (number > ceiling) return `${what} returned ${number}, which was sent after it`
      // A write of unknown outcome may take effect after later ones.
      if (write?.outcome === 'unknown' || (number === 0 && this.#options.mayVanish)) continue
      for (let later = number + 1; later <= floor; later++) {
        const missed = this.#writes[later] as Write
        if (missed.key === key && missed.outcome === 'answered') {
          return `${what} returned ${number}, although ${later} was stored before it`
        }
      }
    }
    return this.#surprises[0] ?? null
  }

  #pause(): void {
    const world = this.#world
    world.after(world.between(...this.#options.pauseMs), () => {
      if (this.isStopped) return
      const spanMs = world.pick([10, 40, 150])
      if (world.chance(0.8)) this.#slowDown(world.pick(this.#servers).host, spanMs)
      for (const client of this.#clients) {
        const isIdle = client.connection?.requests.length === 0
        if (isIdle && world.chance(0.3)) this.#disconnect(client)
        for (let burst = 0; burst < BURSTS_PER_ROUND; burst++) {
          world.after(world.between(0, spanMs), () => this.#sendBurst(client))
        }
      }
      this.#pause()
    })
  }

  /** Makes a server apply writes some time after the others, but not so late that it is behind. */
  #slowDown(host: Host, forMs: number): void {
    const before = host.syncDelayMs
    if (before[1] >= SLOW_SYNC_MS[1]) return
    host.syncDelayMs = SLOW_SYNC_MS
    this.#world.after(forMs, () => {
      if (host.syncDelayMs === SLOW_SYNC_MS) host.syncDelayMs = before
    })
  }

  /** Right after a write is acknowledged, another client reads its key behind its own requests. */
  #readElsewhere(writer: Client, key: string): void {
    const client = this.#world.pick(this.#clients)
    const { connection } = client
    if (client === writer || !connection || connection.requests.length === 0) return
    connection.stream.write(
      this.#ask(client, connection, [key], { kind: 'get' }) + connection.codec.end(),
    )
  }

  #connect(client: Client): Connection {
    const world = this.#world
    const onSurprise = (what: string) => void this.#surprises.push(what)
    const codec = world.chance(0.3) ? new BinaryCodec(world.random, onSurprise) : new TextCodec()
    const lost = () => client.connection === connection && this.#disconnect(client)
    const address = { host: world.pick(this.#servers).host.name, port: CLIENT_PORT }
    const stream = client.io.network.connect(address, {
      onData: (chunk) => {
        if (client.connection !== connection) return
        codec.push(chunk)
        for (let next = codec.next(); next; next = codec.next())
          this.#take(client, connection, next)
      },
      onEnd: lost,
      onClose: lost,
    })
    const connection: Connection = { stream, codec, requests: [], known: new Map() }
    return connection
  }

  #disconnect(client: Client): void {
    const { connection } = client
    client.connection = null
    this.counts.unknown += connection?.requests.length ?? 0
    connection?.stream.destroy()
  }

  #sendBurst(client: Client): void {
    const world = this.#world
    client.connection ??= this.#connect(client)
    const { connection } = client
    const { requests, stream, codec } = connection
    if (requests.length > IN_FLIGHT_MAX) return
    const depth = world.integer(1, world.chance(0.25) ? DEPTH_MAX : 3)
    let bytes = ''
    for (let count = 0; count < depth; count++) bytes += this.#draw(client, connection)
    stream.write(bytes + codec.end())
    const last = requests.at(-1) as Request
    world.after(3 * REQUEST_TIMEOUT_MS, () => {
      if (client.connection === connection && requests.includes(last)) this.#disconnect(client)
    })
  }

  /** @returns the bytes of a new request. */
  #draw(client: Client, connection: Connection): string {
    const world = this.#world
    const isText = connection.codec.takesMany
    const isWrite = world.chance(client.writeRatio)
    let keys = [world.pick((isWrite ? client : world.pick(this.#clients)).keys)]
    let operation: Operation
    if (isWrite) {
      const write: Write = { key: keys[0] as string, outcome: 'unknown' }
      const value = String(this.#writes.push(write) - 1)
      const isMeta = isText && world.chance(0.3)
      operation = isMeta ? { kind: 'ms', mode: 'S', value } : { kind: 'set', value }
    } else if (isText && world.chance(STREAMED_RATIO)) return this.#askStreamed(client, connection)
    else if (isText && world.chance(0.3)) operation = { kind: 'mg' }
    else {
      operation = { kind: world.pick(['get', 'gets'] as const) }
      if (isText && world.chance(0.2)) keys = [...world.pick(this.#clients).keys]
    }
    return this.#ask(client, connection, keys, operation)
  }

  /** Touches a key of each client, each in its own part of the reply, and its own key last. */
  #askStreamed(client: Client, connection: Connection): string {
    const owners = [...this.#clients.filter((other) => other !== client), client]
    const keys = owners.map((owner) => this.#world.pick(owner.keys))
    const sentKeys = keys.flatMap((key, at) => (at === 0 ? key : [...ABSENT_KEYS, key]))
    return this.#ask(client, connection, keys, { kind: 'gat', exptime: TOUCH_S }, sentKeys)
  }

  /** @param sentKeys The keys of the request: `keys`, and others that do not exist. */
  #ask(
    client: Client,
    { codec, requests }: Connection,
    keys: readonly string[],
    operation: Operation,
    sentKeys = keys,
  ): string {
    const isWrite = operation.kind === 'set' || operation.kind === 'ms'
    const pending = { client: client.name, operation, reply: undefined, startMs: 0, endMs: 0 }
    requests.push({
      entries: keys.map((key) => ({ ...pending, key })),
      number: this.#writes.length - 1,
      floors: isWrite ? null : keys.map((key) => this.#known.get(this.#sequenceOf(key)) ?? 0),
    })
    return codec.ask(sentKeys, operation)
  }

  /** Names the sequence of writes that keep their order with those of this key. */
  #sequenceOf(key: string): string {
    return this.#options.isSharded ? key : key.slice(0, key.indexOf('.'))
  }

  #checkUnique(number: number, unique: string): void {
    const write = this.#writes[number]
    if (!write) return
    write.unique ??= unique
    if (write.unique === unique) return
    this.#surprises.push(`write ${number} has the CAS uniques ${write.unique} and ${unique}`)
  }

  #take(client: Client, connection: Connection, answer: Answer): void {
    const { nowMs } = this.#world
    const request = connection.requests.shift()
    const outcome = request ? answer.settle(request.entries, nowMs) : 'surprise'
    if (!request || outcome === 'surprise') {
      return void this.#surprises.push(`${client.name} received ${answer.heard}`)
    }
    this.counts[outcome]++
    const { entries, floors } = request
    if (!floors) (this.#writes[request.number] as Write).outcome = outcome
    if (outcome !== 'answered') return
    for (const [at, { key, operation, reply }] of entries.entries()) {
      const sequence = this.#sequenceOf(key)
      const number = floors ? Number(reply?.value ?? 0) : request.number
      if (reply?.unique) this.#checkUnique(number, reply.unique)
      if (floors) {
        const { host } = connection.stream.remote
        const what = `${client.name}'s ${operation.kind} ${key} at ${host} (${nowMs.toFixed(1)} ms)`
        const floor = Math.max(floors[at] as number, connection.known.get(sequence) ?? 0)
        const ceiling = client.keys.includes(key) ? request.number : Number.POSITIVE_INFINITY
        this.#reads.push({ what, key, number, floor, ceiling })
      }
      for (const known of [this.#known, connection.known]) {
        known.set(sequence, Math.max(number, known.get(sequence) ?? 0))
      }
      if (!floors && this.#world.chance(0.3)) this.#readElsewhere(client, key)
    }
  }
}

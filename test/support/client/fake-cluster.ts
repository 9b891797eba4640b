/**
 * A scripted in-process cluster: load balancers and servers by port, with a manual clock. `settle`
 * runs all pending events; `advance` also moves the clock.
 */

import type { Client, ConnectOptions } from '../../../src/client/client.ts'
import { connect as connectClient } from '../../../src/client/client.ts'
import type { Address, Io, Stream, StreamHandler } from '../../../src/io/io.ts'
import type {
  ClusterStatus,
  MemberStatus,
  ShardStatus,
} from '../../../src/protocol/cluster/status.ts'
import { ManualTimers } from '../io/manual-timers.ts'

/** How a node treats a connection attempt. */
type ConnectBehavior = 'open' | 'refuses' | 'silent'

/** @returns the reply, or null to send none. */
export type Answer = (request: string, connection: FakeConnection) => string | null

const STORAGE = /^(?:ms \S+|(?:set|add|replace|append|prepend|cas) \S+ \S+ \S+) (\d+)/

export class FakeCluster {
  wallMs = 1_700_000_000_000
  /** The value of every random draw. */
  dice = 0.5
  readonly #nodes = new Map<number, FakeNode>()
  #events: (() => void)[] = []
  readonly #timers = new ManualTimers(1_000)
  /** Number of open streams. */
  openCount = 0
  /** Hosts that the client has connected to. */
  readonly hosts = new Set<string>()

  readonly io: Io = {
    clock: { monotonicMs: () => this.nowMs, passedMs: () => this.nowMs, wallMs: () => this.wallMs },
    random: { float: () => this.dice, hex: (count: number) => '0'.repeat(2 * count) },
    timers: {
      after: (delayMs: number, fn: () => void) => this.#timers.after(delayMs, fn),
      soon: (fn: () => void) => this.happen(fn),
    },
    network: {
      connect: (address: Address, handler: StreamHandler) => this.#connect(address, handler),
    },
  } as unknown as Io

  get nowMs(): number {
    return this.#timers.nowMs
  }

  get timerCount(): number {
    return this.#timers.waitingCount
  }

  /** Adds a load balancer or server that replies with `answer`. */
  node(port: number, answer: Answer): FakeNode {
    const node = new FakeNode(this, port, answer)
    this.#nodes.set(port, node)
    return node
  }

  /** A load balancer that knows these servers. */
  balancer(port: number, ports: readonly number[], leader: number | null): FakeNode {
    return this.node(port, statusAnswer(ports, leader))
  }

  connect(cluster: Parameters<typeof connectClient>[0], options: ConnectOptions = {}) {
    return this.run(connectClient(cluster, { io: this.io, ...options }))
  }

  happen(fn: () => void): void {
    this.#events.push(fn)
  }

  async settle(): Promise<void> {
    do {
      const events = this.#events
      this.#events = []
      for (const event of events) event()
      await new Promise((resolve) => setImmediate(resolve))
    } while (this.#events.length > 0)
  }

  async advance(ms: number): Promise<void> {
    const endMs = this.nowMs + ms
    await this.settle()
    while (this.#timers.fireNext(endMs)) await this.settle()
    await this.settle()
  }

  /** Simulates a blocked event loop: after `ms`, timers fire first, and then input is delivered. */
  async beBusy(ms: number): Promise<void> {
    this.#timers.advance(ms)
    await this.settle()
  }

  /** Settles, then returns the promise's result. @throws if the promise is still pending. */
  async run<T>(promise: Promise<T>): Promise<T> {
    let isOver = false
    const over = () => {
      isOver = true
    }
    promise.then(over, over)
    await this.settle()
    if (!isOver) throw new Error('the promise is still pending')
    return promise
  }

  #connect(address: Address, handler: StreamHandler): Stream {
    this.openCount++
    this.hosts.add(address.host)
    const connection = new FakeConnection(this, handler)
    const node = this.#nodes.get(address.port)
    if (node) this.happen(() => node.accept(connection))
    else connection.lose('ECONNREFUSED')
    return connection.stream(address)
  }
}

export function statusAnswer(
  ports: readonly number[],
  leader: number | null,
  cip = 'host',
): Answer {
  const members = ports.map((port) => ({
    id: `s${port}`,
    cip,
    cport: port,
    cluster: 'c',
    alive: true,
  }))
  const id = leader === null ? null : `s${leader}`
  const reply = statusReply({ leader: id, whyNoLeader: 'nobody does', members })
  return (request) => (request === 'status' ? reply : 'ERROR\r\n')
}

export class FakeNode {
  onConnect: ConnectBehavior = 'open'
  answer: Answer
  /** The reply to the client's handshake. */
  greeting = 'VERSION 1.6.45\r\n'
  /** The reply to `session`. By default the server opens none. */
  session = 'ERROR\r\n'
  /** Answers `accept-provisional`. */
  answerSetting: Answer = () => 'OK\r\n'
  /** Every request received, except for handshakes. */
  readonly requests: string[] = []
  readonly connections = new Set<FakeConnection>()
  connectCount = 0

  constructor(_: FakeCluster, _port: number, answer: Answer) {
    this.answer = answer
  }

  /** The requests without the status queries that a client sends while the leader is silent. */
  get calls(): string[] {
    return this.requests.filter((request) => request !== 'status')
  }

  accept(connection: FakeConnection): void {
    this.connectCount++
    if (this.onConnect === 'refuses') return connection.lose('ECONNREFUSED')
    if (this.onConnect === 'silent') return
    this.connections.add(connection)
    connection.open(this)
  }

  /** The one connection that is open. */
  get connection(): FakeConnection {
    const open = [...this.connections].filter(({ isClosed }) => !isClosed)
    if (open.length !== 1) throw new Error(`${open.length} connections are open`)
    return open[0] as FakeConnection
  }
}

/** One connection: the client uses `stream`, and the test uses the other members. */
export class FakeConnection {
  readonly #cluster: FakeCluster
  readonly #handler: StreamHandler
  #node: FakeNode | null = null
  #received = ''
  /** The `once` line that carries the next request's sequence number. */
  #number = ''
  #writes: string[] = []
  isClosed = false
  /** The buffers passed to `writeAll`, not copied. */
  readonly chunks: Uint8Array[] = []
  /** What `write` returns from now on. */
  acceptsWrites = true

  constructor(cluster: FakeCluster, handler: StreamHandler) {
    this.#cluster = cluster
    this.#handler = handler
  }

  /** The client's writes, one element per call. */
  get writes(): readonly string[] {
    return this.#writes
  }

  stream(remote: Address): Stream {
    const write = (chunk: Uint8Array | string) => {
      const text = typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString('latin1')
      this.#writes.push(text)
      this.#cluster.happen(() => this.#take(text))
      return this.acceptsWrites
    }
    return {
      remote,
      handle: () => {},
      write,
      writeAll: (chunks) => {
        this.chunks.push(...chunks)
        return write(Buffer.concat(chunks))
      },
      bufferedBytes: 0,
      pause: () => {},
      resume: () => {},
      end: () => {},
      destroy: () => this.#close(null),
    }
  }

  open(node: FakeNode): void {
    if (this.isClosed) return
    this.#node = node
    this.#handler.onOpen?.()
    this.#take('')
  }

  send(text: string | Buffer): void {
    this.#cluster.happen(() => {
      if (!this.isClosed) this.#handler.onData(Buffer.from(text as string, 'latin1'))
    })
  }

  drain(): void {
    this.acceptsWrites = true
    this.#cluster.happen(() => this.#handler.onDrain?.())
  }

  end(): void {
    this.#cluster.happen(() => {
      if (!this.isClosed) this.#handler.onEnd()
    })
  }

  lose(code: string): void {
    this.#close(Object.assign(new Error(code), { code }))
  }

  #close(error: Error | null): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#cluster.openCount--
    this.#cluster.happen(() => this.#handler.onClose(error))
  }

  #take(text: string): void {
    this.#received += text
    const node = this.#node
    if (!node || this.isClosed) return
    for (let end = this.#requestEnd(); end !== -1; end = this.#requestEnd()) {
      const request = this.#received.slice(0, end)
      this.#received = this.#received.slice(end + 2)
      if (request === 'version' || request.startsWith('set auth - -')) {
        this.send(node.greeting)
        continue
      }
      if (/^session( |$)/.test(request)) {
        this.send(node.session)
        continue
      }
      if (request.startsWith('accept-provisional')) {
        const answer = node.answerSetting(request, this)
        if (answer !== null) this.send(answer)
        continue
      }
      if (request.startsWith('once ')) {
        this.#number = `${request} `
        continue
      }
      node.requests.push(this.#number + request)
      this.#number = ''
      const answer = node.answer(request, this)
      if (answer !== null) this.send(answer)
    }
  }

  /** The end of the first complete request, excluding its line terminator, or -1. */
  #requestEnd(): number {
    const lineEnd = this.#received.indexOf('\r\n')
    if (lineEnd === -1) return -1
    const line = this.#received.slice(0, lineEnd)
    const length = line.startsWith('set auth - -')
      ? line.slice('set auth - - '.length)
      : STORAGE.exec(line)?.[1]
    if (length === undefined) return lineEnd
    const end = lineEnd + 2 + Number(length)
    return this.#received.length >= end + 2 ? end : -1
  }
}

/** Exposes a promise's current state. */
export function watch<T>(promise: Promise<T>): { value?: T; error?: unknown; isOver: boolean } {
  const watched: { value?: T; error?: unknown; isOver: boolean } = { isOver: false }
  promise.then(
    (value) => Object.assign(watched, { value, isOver: true }),
    (error) => Object.assign(watched, { error, isOver: true }),
  )
  return watched
}

export type { Client }

interface PartialStatus extends Partial<Omit<ClusterStatus, 'members' | 'shards'>> {
  readonly members: readonly Partial<MemberStatus>[]
  readonly shards?: readonly Partial<ShardStatus>[] | undefined
}

/** A reply to `status`, with defaults for the fields that a test leaves out. */
export function statusReply({ members, shards, ...rest }: PartialStatus): string {
  const unknown = { leader: null, whyNoLeader: null, membership: null }
  const position = { term: null, lastTerm: null, lastIndex: null }
  const progress = { commitIndex: null, appliedIndex: null, lastHeardMsAgo: null, alive: null }
  const member = { sip: 'peer', sport: 1, cluster: null, role: null, voter: false, note: null }
  const status = {
    cluster: null,
    ...unknown,
    ...rest,
    members: members.map((given) => ({ ...member, ...position, ...progress, ...given })),
    shards: shards?.map((given, shard) => ({ shard, group: null, ...unknown, ...given })),
  }
  return `${JSON.stringify(status)}\r\nend\r\n`
}

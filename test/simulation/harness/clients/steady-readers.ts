/**
 * Reads at every member, often enough for the followers to keep their leases. Each key has one writer,
 * whose values count up, so a read is checked without a search: once a value is known to be replaced or
 * gone, no later read may return that value.
 */
import type { Io } from '../../../../src/io/io.ts'
import { CLIENT_PORT, type ServerProcess } from '../clusters/processes.ts'
import { ReplyReader, type WireReply } from '../codecs/replies.ts'
import { Host } from '../environment/host.ts'
import type { Cluster } from '../faults/context.ts'
import type { Driver } from '../runs/driver.ts'

const TIMEOUT_MS = 500
const READ_PAUSE_MS = 80
const WRITE_PAUSE_MS = 300
/** Items with this prefix live for a second, and are stored again just after they expire. */
const EXPIRING = 'page:expiring'
const PREFIXES = ['session:steady', 'page:steady', EXPIRING, EXPIRING]

interface Key {
  readonly name: string
  /** The highest value that was acknowledged or read. */
  newest: number
  /** The lowest value that a read may still return. */
  least: number
}

/** Gets null after a timeout or a lost connection. */
type OnReply = (reply: WireReply | null) => void
type Connection = (request: string, onReply: OnReply) => void

export class SteadyReaders {
  isStopped = false
  isPaused = false
  readonly #cluster: Cluster
  readonly #driver: Driver
  readonly #io: Io
  readonly #keys: Key[] = []
  readonly #idle = new Map<ServerProcess, Connection[]>()
  readonly #reading = new Set<ServerProcess>()
  #keyCount = 0

  constructor(cluster: Cluster, driver: Driver) {
    this.#cluster = cluster
    this.#driver = driver
    this.#io = new Host(cluster.world, cluster.network, 'steady').boot()
    for (const at of PREFIXES.keys()) this.#write(at, this.#replaceKey(at))
    this.#readRepeatedly()
  }

  /** Removes the pages. */
  flush(): void {
    const { world, servers } = this.#cluster
    const pages = this.#keys.filter(({ name }) => name.startsWith('page:'))
    const before = pages.map((key) => ({ key, ...key }))
    this.#ask(world.pick(servers), 'flush_all\r\n', (reply) => {
      if (reply?.line === 'OK') for (const { key, newest } of before) noteGone(key, newest)
      this.#readEverywhere()
    })
  }

  #replaceKey(at: number): Key {
    const key = { name: `${PREFIXES[at]}-${this.#keyCount++}`, newest: 0, least: 0 }
    this.#keys[at] = key
    return key
  }

  #write(at: number, key: Key): void {
    const { world, servers } = this.#cluster
    if (this.isStopped) return
    const expires = PREFIXES[at] === EXPIRING
    const pauseMs = expires ? world.between(1_000, 1_060) : world.between(0, WRITE_PAUSE_MS)
    const proceed = (next: Key): void => void world.after(pauseMs, () => this.#write(at, next))
    if (this.isPaused) return proceed(key)
    const value = key.newest + 1
    const isDelete = !expires && world.chance(0.1)
    const request = isDelete
      ? `delete ${key.name}\r\n`
      : `set ${key.name} 0 ${Number(expires)} ${`${value}`.length}\r\n${value}\r\n`
    const leader = world.chance(0.7) && servers.find(({ isLeader }) => isLeader)
    this.#ask(leader || world.pick(servers), request, (reply) => {
      // A write without an outcome may take effect after any later write.
      if (!/^(STORED|DELETED|NOT_FOUND)/.test(reply?.line ?? ''))
        return proceed(this.#replaceKey(at))
      this.#driver.stats.storedCount++
      if (isDelete) noteGone(key, key.newest)
      else noteValue(key, value)
      this.#readEverywhere(key)
      proceed(key)
    })
  }

  #readRepeatedly(): void {
    const { world } = this.#cluster
    if (this.isStopped) return
    if (!this.isPaused) this.#readEverywhere()
    world.after(world.between(READ_PAUSE_MS / 2, READ_PAUSE_MS), () => this.#readRepeatedly())
  }

  #readEverywhere(wanted?: Key): void {
    const { world, servers } = this.#cluster
    for (const server of servers) {
      if (!server.replica || (!wanted && this.#reading.has(server))) continue
      const last = wanted ?? world.pick(this.#keys)
      this.#read(server, world.chance(0.7) ? [last] : [world.pick(this.#keys), last])
    }
  }

  #read(server: ServerProcess, keys: readonly Key[]): void {
    const before = keys.map((key) => ({ key, ...key }))
    const { servers } = this.#cluster
    const hasOutdatedLease = (): boolean => servers.some(({ host }) => host.hasOutdatedLease)
    const mayBeOutdated = hasOutdatedLease()
    const names = keys.map(({ name }) => name).join(' ')
    const areCached = keys.every(({ name }) => name.startsWith('page:'))
    const isMeta = keys.length === 1 && this.#cluster.world.chance(0.3)
    this.#reading.add(server)
    this.#ask(server, isMeta ? `mg ${names} v\r\n` : `get ${names}\r\n`, (reply) => {
      this.#reading.delete(server)
      if (!reply || reply.line.startsWith('SERVER_ERROR')) return
      for (const { key, name, newest, least } of before) {
        const value = reply.value ?? reply.hits.find((hit) => hit.key === name)?.value
        if (value === undefined) noteGone(key, newest)
        else if (Number(value) >= least) noteValue(key, Number(value))
        else if (!(areCached && (mayBeOutdated || hasOutdatedLease()))) {
          const what = `${server.host.name} returned ${value} for ${name}, instead of at least ${least}`
          this.#driver.failLater('no member returns an old value', what)
        }
      }
    })
  }

  #ask(server: ServerProcess, request: string, onReply: OnReply): void {
    const idle = this.#idle.get(server) ?? []
    this.#idle.set(server, idle)
    const connection = idle.pop() ?? this.#connect(server, idle)
    connection(request, (reply) => {
      const what = () => `${server.host.name} ${JSON.stringify([request, reply])}`
      this.#cluster.world.trace('steady', what)
      this.#driver.stats.operationCount++
      onReply(reply)
    })
  }

  /** The connection carries one request at a time, and is in `idle` between its requests. */
  #connect({ host }: ServerProcess, idle: Connection[]): Connection {
    const reader = new ReplyReader()
    let waiting: OnReply | null = null
    const settle: OnReply = (reply) => {
      const onReply = waiting
      waiting = null
      onReply?.(reply)
    }
    const close = (): void => {
      stream.destroy()
      if (idle.includes(connection)) idle.splice(idle.indexOf(connection), 1)
      settle(null)
    }
    const onData = (chunk: Buffer): void => {
      reader.push(chunk)
      const reply = reader.next()
      if (!reply) return
      idle.push(connection)
      settle(reply)
    }
    const address = { host: host.name, port: CLIENT_PORT }
    const stream = this.#io.network.connect(address, { onData, onEnd: close, onClose: close })
    const connection: Connection = (request, onReply) => {
      const timer = this.#io.timers.after(TIMEOUT_MS, close)
      waiting = (reply) => {
        timer.cancel()
        onReply(reply)
      }
      stream.write(request)
    }
    return connection
  }
}

function noteValue(key: Key, value: number): void {
  key.newest = Math.max(key.newest, value)
  key.least = Math.max(key.least, value)
}

function noteGone(key: Key, value: number): void {
  key.least = Math.max(key.least, value + 1)
}

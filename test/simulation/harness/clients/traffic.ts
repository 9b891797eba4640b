/**
 * Clients that pipeline reads and writes of a few shared keys, and send late copies of numbered writes.
 * New keys keep replacing old keys, so that many writes are fills and each history stays short.
 */
import type { Client, StoreError } from '../../../../src/client/client.ts'
import type { Io } from '../../../../src/io/io.ts'
import { CLIENT_PORT } from '../clusters/processes.ts'
import type { SmallCluster } from '../clusters/small-cluster.ts'
import { ReplyReader, settle, type WireReply } from '../codecs/replies.ts'
import { describe, encode } from '../codecs/requests.ts'
import { Host } from '../environment/host.ts'
import type { World } from '../environment/world.ts'
import type { Operation } from '../linearizability/model.ts'
import { Recorder } from '../linearizability/recorder.ts'
import type { HistoryEntry } from '../linearizability/search.ts'
import type { Driver } from '../runs/driver.ts'

/** The model lets an item with an expiry vanish, as eviction does. No run lasts this long. */
const EXPTIME = 100_000
const KEY_COUNT = 5
const NEW_KEY_RATIO = 0.15
const TIMEOUT_MS = 4_000
const PROVISIONAL = 'PROVISIONAL '
const READ: Operation = { kind: 'gets' }
const UPDATE_RATIO = 0.35
/** Numeric values have one length, and are so far apart that no counter reaches another value. */
const NUMBERS = { first: 1e9, step: 1_000 }

export interface TrafficOptions {
  /** Of the keys. `session:` is always kept, and locks are taken under `lock:`. */
  readonly prefixes: readonly string[]
  /** Both return null while there is no server. */
  readonly pickHost: () => string | null
  /** For numbered writes, which a proxy does not accept. */
  readonly pickServer: () => string | null
  readonly depths: readonly number[]
  readonly pauseMsMax: number
  readonly numberedPauseMsMax?: number
  /** Reads each stored item at once and again later, which shows an item that appears late. */
  readonly readsTwice?: boolean
  /** Also sends the other commands of real pages, which depend on an existing item. */
  readonly updatesItems?: boolean
}

interface Connection {
  /** @returns null if the connection ends before the reply. */
  ask(request: string): Promise<WireReply | null>
  close(): void
}

export class Traffic {
  isStopped = false
  isPaused = false
  readonly #world: World
  readonly #driver: Driver
  readonly #options: TrafficOptions
  readonly #io: Io
  readonly #keys: string[] = []
  /** The CAS unique that was last seen, by key. */
  readonly #uniques = new Map<string, string>()
  #count = 0

  constructor(
    { world, network }: Pick<SmallCluster, 'world' | 'network'>,
    driver: Driver,
    options: TrafficOptions,
  ) {
    this.#world = world
    this.#driver = driver
    this.#options = options
    this.#io = new Host(world, network, 'traffic').boot()
    for (let count = 0; count < 6; count++) this.#repeat(options.pauseMsMax, () => this.#pipeline())
    this.#repeat(options.numberedPauseMsMax ?? 100, () => this.#writeNumbered())
  }

  /** Further requests use new keys. */
  forgetKeys(): void {
    this.#keys.length = 0
  }

  useLibrary(client: Client): void {
    const recorder = this.#recorder('library')
    this.#repeat(60, async () => {
      const [key, value] = [this.#drawKey(), `v${this.#count++}`]
      const exptime = exptimeOf(key)
      const entry = recorder.begin(key, { kind: 'add', value, exptime })
      await client.add(key, value, { ttl: exptime }).then(
        (isStored) => recorder.end(entry, { status: isStored ? 'STORED' : 'NOT_STORED' }),
        (error: StoreError) => error.definite && recorder.discard(entry),
      )
    })
  }

  /**
   * Once a write has been read, the earlier requests of its connection have taken effect too. Ending
   * them by then lets the check of each single key find a wrong order between keys.
   */
  checkHistory(): void {
    const { history } = this.#driver
    const writes = new Map<string | undefined, HistoryEntry>()
    for (const entry of history) {
      if ('value' in entry.operation) writes.set(entry.operation.value, entry)
    }
    for (const { reply, endMs } of history) {
      for (let entry = writes.get(reply?.value); entry; entry = entry.after) {
        if (entry.reply) entry.endMs = Math.min(entry.endMs, endMs)
      }
    }
    this.#driver.checkHistory()
  }

  #repeat(pauseMsMax: number, act: () => Promise<void>): void {
    this.#later(pauseMsMax, async () => {
      if (this.isStopped) return
      if (!this.isPaused) await act()
      this.#repeat(pauseMsMax, act)
    })
  }

  #later(delayMsMax: number, act: () => Promise<void>): void {
    this.#sleep(delayMsMax)
      .then(act)
      .catch((error) => this.#driver.defer(error))
  }

  #sleep(msMax: number): Promise<void> {
    return new Promise((resolve) => this.#world.after(this.#world.between(0, msMax), resolve))
  }

  #recorder(name: string): Recorder {
    return new Recorder(this.#world, this.#driver.history, `${name}/${this.#count++}`)
  }

  #drawKey(): string {
    const [world, keys] = [this.#world, this.#keys]
    if (keys.length === KEY_COUNT && !world.chance(NEW_KEY_RATIO)) return world.pick(keys)
    const key = `${world.pick(this.#options.prefixes)}${this.#count++}`
    if (keys.push(key) > KEY_COUNT) keys.shift()
    return key
  }

  #drawRead(key: string): Operation {
    if (!this.#options.updatesItems) return READ
    return this.#world.pick<Operation>([
      { kind: 'get' },
      { kind: this.#world.pick(['gat', 'gats'] as const), exptime: exptimeOf(key) },
    ])
  }

  #drawWrite(key: string): Operation {
    const world = this.#world
    const { updatesItems } = this.#options
    const count = this.#count++
    // The checker's search assumes that a key holds either numbers or texts.
    const isCounter = updatesItems && /[0-2]$/.test(key)
    const value = isCounter ? `${NUMBERS.first + count * NUMBERS.step}` : `v${count}`
    const item = { value, exptime: exptimeOf(key) }
    if (updatesItems && world.chance(UPDATE_RATIO)) {
      return world.pick<Operation>([
        { kind: 'touch', exptime: item.exptime },
        isCounter
          ? { kind: world.pick(['incr', 'incr', 'decr'] as const), delta: 1 }
          : { kind: world.pick(['append', 'append', 'prepend'] as const), value },
        { kind: 'cas', ...item, unique: this.#uniques.get(key) ?? '1' },
      ])
    }
    if (key.startsWith('lock:') && world.chance(0.3))
      return { kind: 'ms', mode: world.pick(['S', 'E'] as const), value: item.value }
    return world.pick<Operation>([
      { kind: 'delete' },
      { kind: 'delete' },
      { kind: world.pick(['set', 'add', 'replace'] as const), ...item },
      { kind: 'ms', mode: 'S', ...item },
      { kind: 'ms', mode: 'E', ...item },
    ])
  }

  async #pipeline(): Promise<void> {
    const world = this.#world
    const host = this.#options.pickHost()
    const connection = await this.#connect(host)
    if (!host || !connection) return
    const recorder = this.#recorder(host)
    const gapMs = world.pick([0, 0, 10])
    const replies: Promise<void>[] = []
    let previous: HistoryEntry | undefined
    for (let left = world.pick(this.#options.depths); left > 0; left--) {
      const key = this.#drawKey()
      const operation = world.chance(0.2) ? this.#drawRead(key) : this.#drawWrite(key)
      const entry = recorder.begin(key, operation, previous)
      previous = entry
      replies.push(
        connection.ask(requestOf(entry)).then((reply) => this.#end(recorder, entry, reply)),
      )
      if (world.chance(0.4)) this.#readLater(key, 8)
      if (gapMs > 0) await this.#sleep(gapMs)
    }
    const ended = Promise.all(replies).then(connection.close)
    // A server that hangs must not take the load off the others.
    await Promise.race([ended, this.#sleep(400)])
  }

  #readLater(key: string, delayMsMax: number): void {
    this.#later(delayMsMax, async () => {
      const host = this.#world.chance(0.5) ? this.#options.pickServer() : this.#options.pickHost()
      const connection = await this.#connect(host)
      if (!host || !connection) return
      const recorder = this.#recorder(host)
      const entry = recorder.begin(key, READ)
      this.#end(recorder, entry, await connection.ask(requestOf(entry)))
      connection.close()
    })
  }

  async #writeNumbered(): Promise<void> {
    const connection = await this.#connect(this.#options.pickServer())
    if (!connection) return
    void connection.ask('accept-provisional\r\n')
    const [word, session] = (await connection.ask('session\r\n'))?.line.split(' ') ?? []
    const recorder = this.#recorder('numbered')
    for (let number = 1; word === 'SESSION' && number <= 8; number++) {
      const key = this.#drawKey()
      const entry = recorder.begin(key, this.#drawWrite(key))
      const request = `once ${session} ${number} 0\r\n${requestOf(entry)}`
      const end = (reply: WireReply | null) => {
        // After an error, another copy may still be applied.
        if (reply && !entry.reply && !reply.line.startsWith('SERVER_ERROR'))
          this.#end(recorder, entry, { ...reply, line: reply.line.replace(PROVISIONAL, '') })
      }
      const reply = await connection.ask(request)
      // The early reply to a fill counts as lost, because a copy follows.
      if (!/^PROVISIONAL (STORED|HD)/.test(reply?.line ?? '')) end(reply)
      this.#readLater(key, 1)
      this.#later(1_000, async () => {
        const other = await this.#connect(this.#options.pickServer())
        end((await other?.ask(request)) ?? null)
        other?.close()
        this.#readLater(key, 1)
      })
      if (!reply) break
      await this.#sleep(30)
    }
    connection.close()
  }

  #end(recorder: Recorder, entry: HistoryEntry, reply: WireReply | null): void {
    const { stats } = this.#driver
    const outcome = reply ? settle([entry], reply, this.#world.nowMs) : 'unknown'
    const what = () => `${describe(entry)} -> ${reply?.hits[0]?.value ?? reply?.line}`
    this.#world.trace(entry.client, what)
    stats.operationCount++
    if (entry.reply?.unique) this.#uniques.set(entry.key, entry.reply.unique)
    if (outcome === 'surprise') stats.surprises.push(what())
    if (outcome === 'unknown') stats.unknownCount++
    if (outcome === 'refused') {
      stats.refusedCount++
      recorder.discard(entry)
    }
    if (!/^(STORED|HD)/.test(reply?.line ?? '')) return
    stats.storedCount++
    const delaysMs = this.#options.readsTwice ? [1, 1_500] : [this.#world.pick([1, 1_500, 1_500])]
    for (const delayMs of delaysMs) this.#readLater(entry.key, delayMs)
  }

  /** @returns null if the connection does not open. */
  #connect(host: string | null): Promise<Connection | null> {
    if (host === null) return Promise.resolve(null)
    return new Promise((resolve) => {
      const reader = new ReplyReader()
      const waiting: ((reply: WireReply | null) => void)[] = []
      let isClosed = false
      const close = () => {
        isClosed = true
        stream.destroy()
        resolve(null)
        for (const done of waiting.splice(0)) done(null)
      }
      const ask = (request: string) =>
        new Promise<WireReply | null>((done) => {
          if (isClosed) return done(null)
          waiting.push(done)
          stream.write(request)
        })
      const onData = (chunk: Buffer) => {
        reader.push(chunk)
        for (let reply = reader.next(); reply; reply = reader.next()) waiting.shift()?.(reply)
      }
      const stream = this.#io.network.connect(
        { host, port: CLIENT_PORT },
        { onOpen: () => resolve({ ask, close }), onData, onEnd: close, onClose: close },
      )
      this.#world.after(TIMEOUT_MS, close)
    })
  }
}

function exptimeOf(key: string): number {
  return /^session:\d/.test(key) ? 0 : EXPTIME
}

/** An `ms` without an expiry stands for a lock, which the model must not let vanish. */
export function requestOf({ key, operation }: Pick<HistoryEntry, 'key' | 'operation'>): string {
  const request = encode([key], operation)
  const isLock = operation.kind === 'ms' && operation.exptime === undefined
  return isLock ? request.replace('\r\n', ` H T${EXPTIME}\r\n`) : request
}

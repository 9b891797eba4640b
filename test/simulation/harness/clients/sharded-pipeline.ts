/**
 * A client with private keys in all shards that sends long pipelines on one connection, reads the
 * replies in bursts, and checks each against model.ts. A key is abandoned after an unknown outcome.
 */
import { CLIENT_PORT } from '../clusters/processes.ts'
import type { SmallCluster } from '../clusters/small-cluster.ts'
import { encode } from '../codecs/requests.ts'
import { Host } from '../environment/host.ts'
import { type Operation, type Prediction, predict } from '../linearizability/model.ts'

export interface PipelineOptions {
  readonly keyCount: number
  /** Maximum requests per burst. */
  readonly burstMax: number
  readonly valueBytesMax: number
  /** Maximum keys per get. */
  readonly getKeysMax: number
  /** Maximum time for which the client stops reading. */
  readonly restMsMax: number
  /** Probability of disconnecting during a burst. */
  readonly vanishChance: number
}

interface Asked {
  readonly text: string
  /** @returns the length of its reply at `at`, or null if the reply is incomplete. */
  readonly take: (text: string, at: number) => number | null
}

const KEEPALIVE_MS = 20_000
const UNKNOWN = /^SERVER_ERROR (outcome unknown|session over)/

export class Pipeline {
  readonly wrong: string[] = []
  isStopped = false
  readonly #cluster: SmallCluster
  readonly #io
  readonly #name: string
  readonly #options: PipelineOptions
  /** Each key's value; null if it is missing. */
  readonly #items = new Map<string, string | null>()
  readonly #keys: string[] = []
  /** Keys whose value is no longer known. */
  readonly #lost = new Set<string>()
  #keysMade = 0
  #asked: Asked[] = []
  #got: string[] = []
  #isLookDue = false
  #stream: ReturnType<ReturnType<Host['boot']>['network']['connect']> | null = null
  #requestCount = 0

  constructor(cluster: SmallCluster, name: string, options: PipelineOptions) {
    this.#cluster = cluster
    this.#name = name
    this.#options = options
    this.#io = new Host(cluster.world, cluster.network, name).boot()
    for (let at = 0; at < options.keyCount; at++) this.#keys.push(this.#newKey())
    this.#connect()
  }

  get isIdle(): boolean {
    return this.#asked.length === 0
  }

  get oldest(): string {
    return this.#asked[0]?.text.slice(0, 100) ?? ''
  }

  #newKey(): string {
    const { world } = this.#cluster
    const key = `${this.#name}-${this.#keysMade++}${'k'.repeat(world.chance(0.1) ? 200 : 0)}`
    this.#items.set(key, null)
    return key
  }

  #say(what: string): void {
    if (this.wrong.length < 10) {
      this.wrong.push(`${(this.#cluster.world.nowMs / 1000).toFixed(3)} s, ${this.#name}: ${what}`)
    }
    this.isStopped = true
  }

  #connect(): void {
    const { world, servers } = this.#cluster
    const { host } = world.pick(servers)
    const stream = this.#io.network.connect(
      { host: host.name, port: CLIENT_PORT },
      {
        onData: (chunk) => {
          if (stream === this.#stream) this.#take(chunk.toString('latin1'))
        },
        onEnd: () => stream.destroy(),
        onClose: () => {
          if (stream === this.#stream) this.#lostStream()
        },
      },
    )
    this.#stream = stream
    // A server that loses power closes nothing, so a client needs TCP keepalive to notice.
    const { epoch } = host
    const keepAlive = () => {
      if (stream !== this.#stream) return
      if (host.epoch === epoch) return world.after(KEEPALIVE_MS, keepAlive)
      stream.destroy()
      this.#lostStream()
    }
    world.after(KEEPALIVE_MS, keepAlive)
    this.#send()
  }

  /** Unanswered requests may have been applied, so all keys become unknown. */
  #lostStream(): void {
    this.#stream = null
    this.#asked = []
    this.#got = []
    for (const key of this.#keys) this.#lost.add(key)
    if (!this.isStopped) this.#cluster.world.after(100, () => this.#connect())
  }

  #send(): void {
    if (this.isStopped || !this.#stream) return
    const { world } = this.#cluster
    const { burstMax, restMsMax, vanishChance } = this.#options
    for (const [at, key] of this.#keys.entries()) {
      if (!this.#lost.has(key)) continue
      this.#keys[at] = this.#newKey()
      this.#lost.delete(key)
      this.#items.delete(key)
    }
    const count = world.integer(1, burstMax)
    const requests = Array.from({ length: count }, () => this.#request())
    const text = requests.map((request) => request.text).join('')
    this.#asked.push(...requests)
    const stream = this.#stream
    for (let at = 0; at < text.length;) {
      const end = world.chance(0.5) ? text.length : at + world.integer(1, 100_000)
      stream.write(text.slice(at, end))
      at = end
    }
    if (world.chance(0.3)) {
      stream.pause()
      world.after(world.between(0, restMsMax), () => stream.resume())
    }
    if (world.chance(vanishChance)) {
      world.after(world.between(0, 50), () => {
        if (stream !== this.#stream) return
        stream.destroy()
        this.#lostStream()
      })
    }
  }

  /** Parses after a short delay, because a long reply arrives in many chunks. */
  #take(chunk: string): void {
    this.#got.push(chunk)
    if (this.#isLookDue) return
    this.#isLookDue = true
    this.#cluster.world.after(5, () => {
      this.#isLookDue = false
      this.#look()
    })
  }

  #look(): void {
    const text = this.#got.join('')
    let at = 0
    while (this.#asked.length > 0) {
      const asked = this.#asked[0] as Asked
      if (this.wrong.length > 0) return
      const taken = asked.take(text, at)
      if (taken === null) break
      at += taken
      this.#asked.shift()
    }
    const rest = text.slice(at)
    this.#got = [rest]
    if (this.#asked.length > 0) return
    if (rest !== '') return this.#say(`more than was asked for: ${rest.slice(0, 100)}`)
    const { world } = this.#cluster
    world.after(world.between(0, 20), () => this.#send())
  }

  #fail(line: string, keys: readonly string[], isWrite: boolean): void {
    if (isWrite && UNKNOWN.test(line)) for (const key of keys) this.#lost.add(key)
  }

  // ---------------------------------------------------------------- requests

  /**
   * A request with a one-line reply.
   * @param operation Null if the request does not use the key.
   * @param replyOf Formats the reply that the model predicts.
   */
  #line(
    text: string,
    key: string,
    operation: Operation | null,
    replyOf: (predicted: Prediction) => string,
  ): Asked {
    const take = (got: string, at: number) => {
      const end = got.indexOf('\r\n', at)
      if (end === -1) return null
      // An item created by `mg` has the Z flag until it is written.
      const line = got.slice(at, end).replace(/ Z$/, '')
      const predicted = predict(this.#items.get(key) ?? null, operation ?? { kind: 'get' })
      const reply = replyOf(predicted)
      if (/^SERVER_ERROR/.test(line)) this.#fail(line, [key], operation !== null)
      else if (line === reply) this.#items.set(key, predicted.value)
      else if (!this.#lost.has(key)) {
        this.#say(`${text.slice(0, 80)} -> ${line.slice(0, 80)}, not ${reply}`)
      }
      return end + 2 - at
    }
    return { text, take }
  }

  #classic(key: string, operation: Operation): Asked {
    return this.#line(encode([key], operation), key, operation, ({ status }) => status)
  }

  #value(): string {
    const { world } = this.#cluster
    const { valueBytesMax } = this.#options
    const head = `<${this.#requestCount}>`
    const ratio = world.random() ** 8
    return head.padEnd(Math.floor(ratio * valueBytesMax), String(this.#requestCount % 10))
  }

  #request(): Asked {
    const { world } = this.#cluster
    const nth = this.#requestCount++
    const key = world.pick(this.#keys)
    const value = this.#value()
    const echo = ({ status }: Prediction) => `${status} O${nth} k${key}`
    switch (world.integer(0, 15)) {
      case 0:
      case 1:
        return this.#classic(key, { kind: 'set', value })
      case 2:
        return this.#classic(key, { kind: 'add', value })
      case 3:
        return this.#classic(key, { kind: 'replace', value })
      case 4:
        return this.#classic(key, { kind: 'append', value: `+${nth % 10}+` })
      case 5:
        return this.#classic(key, { kind: 'delete' })
      case 6:
        return this.#classic(key, { kind: 'touch', exptime: 100_000 })
      case 7: {
        const text = `ms ${key} ${value.length} O${nth} k\r\n${value}\r\n`
        return this.#line(text, key, { kind: 'ms', mode: 'S', value }, echo)
      }
      case 8:
        return this.#line(`md ${key} O${nth} k\r\n`, key, { kind: 'md' }, echo)
      case 9: {
        const text = `mg ${key} O${nth} s k${world.chance(0.5) ? ` T${50_000 + nth}` : ''}\r\n`
        return this.#line(text, key, { kind: 'mg' }, (predicted) =>
          predicted.value === null
            ? echo(predicted)
            : `HD O${nth} s${predicted.value.length} k${key}`,
        )
      }
      case 10:
        return this.#line('mn\r\n', key, null, () => 'MN')
      case 11:
        return this.#line(
          `mg ${key} O${nth} s N0\r\n`,
          key,
          { kind: 'mg', vivify: 0 },
          (predicted) => `HD O${nth} s${predicted.value?.length} ${predicted.marks}`.trimEnd(),
        )
      case 12:
        return this.#get('gat 90000', this.#someKeys(20))
      default:
        return this.#get(world.pick(['get', 'gets']), this.#someKeys(this.#options.getKeysMax))
    }
  }

  #someKeys(most: number): string[] {
    const { world } = this.#cluster
    const count = world.chance(0.5) ? 1 : world.integer(1, most)
    return Array.from({ length: count }, () => world.pick(this.#keys))
  }

  #get(command: string, keys: readonly string[]): Asked {
    const text = `${command} ${keys.join(' ')}\r\n`
    const take = (got: string, start: number) => {
      let at = start
      for (const key of [...keys, null]) {
        const state = key === null ? null : (this.#items.get(key) ?? null)
        const end = got.indexOf('\r\n', at)
        if (end === -1) return null
        const line = got.slice(at, end)
        if (/^SERVER_ERROR/.test(line)) {
          this.#fail(line, [], false)
          return end + 2 - start
        }
        if (key === null) {
          if (line !== 'END') this.#say(`${text.slice(0, 80)} ends with ${line.slice(0, 80)}`)
          return end + 2 - start
        }
        const isLost = this.#lost.has(key)
        const [, found, bytes] = /^VALUE (\S+) \d+ (\d+)/.exec(line) ?? []
        if (state === null && !(isLost && found === key)) continue
        if (isLost && found !== key) continue
        if (found !== key || (!isLost && Number(bytes) !== state?.length)) {
          this.#say(
            `${text.slice(0, 80)} (${keys.length} keys): ${line.slice(0, 80)}, not ${key} of ${state?.length}`,
          )
          return null
        }
        const valueEnd = end + 2 + Number(bytes)
        if (got.length < valueEnd + 2) return null
        if (!isLost && got.slice(end + 2, valueEnd) !== state) {
          this.#say(`${text.slice(0, 80)}: another value of ${key}`)
          return null
        }
        at = valueEnd + 2
      }
      return null
    }
    return { text, take }
  }
}

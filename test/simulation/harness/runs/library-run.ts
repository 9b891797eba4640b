/**
 * Runs client library programs under faults, and checks them against model.ts.
 *
 * Each key belongs to one lane of sequential calls, so every reply is predictable. After an unknown
 * outcome the lane switches to a new key, and the old key must end with one of the two values.
 */

import { type Account, Users } from '../../../../src/auth/users.ts'
import { type Client, connect, StoreError } from '../../../../src/client/client.ts'
import type { Io } from '../../../../src/io/io.ts'
import { isIn } from '../../../../src/protocol/cluster/hash-ranges.ts'
import { rangesOf } from '../../../../src/protocol/cluster/shard-map.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import { settlingPromises } from '../clients/library-counters.ts'
import { checkOrderedCalls } from '../clients/ordered-calls.ts'
import { BALANCER_CLIENT_PORT, type Settings } from '../clusters/processes.ts'
import { SmallCluster } from '../clusters/small-cluster.ts'
import { Host } from '../environment/host.ts'
import type { World } from '../environment/world.ts'
import { faultsFor } from '../faults/scenario-faults.ts'
import type { FaultName } from '../faults/table.ts'
import {
  CURRENT_UNIQUE,
  type Operation,
  type Prediction,
  predict,
} from '../linearizability/model.ts'

type State = string | null

/** How long a call may exceed its timeout. */
const LATE_MS = 60

/** For `addsUsers`. The user is restricted to the prefix of the programs' keys. */
const LOGIN = { user: 'shop', password: 'secret' }
const ACCOUNT: Account = {
  name: LOGIN.user,
  secret: LOGIN.password,
  isHashed: false,
  right: 'write',
  prefix: 'c',
}

export interface LibraryPlan {
  readonly seed: number
  readonly lanes: number
  readonly programs: number
  readonly ms: number
  readonly timeoutsMs: readonly number[]
  readonly faults: readonly FaultName[]
  readonly faultEveryMs: readonly [number, number]
  readonly idleChance: number
  readonly abortChance: number
  readonly largeChance: number
  readonly settings?: Partial<Settings>
  /** Number of shards; default 1. */
  readonly shards?: number
  /** Whether the programs have a login, which each server requires from its first restart. */
  readonly addsUsers?: boolean
}

export class LibraryRun {
  readonly plan: LibraryPlan
  readonly cluster: SmallCluster
  readonly wrong: string[] = []
  readonly errors: string[] = []
  readonly ended = new Map<string, State[]>()
  readonly programs: ProgramIo[] = []
  callCount = 0
  unknownCount = 0
  running = 0
  isStopped = false

  constructor(
    plan: LibraryPlan,
    cluster = new SmallCluster(() => {}, plan.settings, plan.seed, plan.shards),
  ) {
    this.plan = plan
    this.cluster = cluster
  }

  say(what: string): void {
    this.wrong.push(`${(this.cluster.world.nowMs / 1000).toFixed(3)} s: ${what}`)
  }

  async run(): Promise<void> {
    const { cluster, plan } = this
    const { world } = cluster
    await cluster.settle()
    await cluster.pass(3_000)
    if (plan.addsUsers) {
      for (const server of cluster.servers) server.overrides = { users: new Users([ACCOUNT]) }
    }
    this.startPrograms()
    const clients = this.programs.map(({ name }) => name)
    const faults = faultsFor(cluster, clients)
    const endMs = world.nowMs + plan.ms
    while (world.nowMs < endMs) {
      await cluster.pass(world.between(...plan.faultEveryMs))
      if (plan.faults.length > 0) faults.injectAny(plan.faults)
    }
    this.isStopped = true
    faults.stop()
    await world.runFor(400_000, () => this.running === 0)
    if (this.running > 0) this.say(`${this.running} programs have not ended`)
    await cluster.pass(10_000)
    await this.#check()
  }

  startPrograms(): void {
    const { cluster, plan } = this
    for (let at = 0; at < plan.programs; at++) {
      const program = new ProgramIo(cluster.world, cluster, `c${at}`)
      this.programs.push(program)
      this.running++
      void this.#program(program).then(() => this.running--)
    }
  }

  async #program(program: ProgramIo): Promise<void> {
    const options = { io: program.io, ...(this.plan.addsUsers && { login: LOGIN }) }
    let client: Client | null = null
    while (!client && !this.isStopped) {
      client = await connect([`lb:${BALANCER_CLIENT_PORT}`], options).catch(() => null)
      if (!client) await program.sleep(500)
    }
    if (!client) return
    const lanes = Array.from({ length: this.plan.lanes }, (_, at) =>
      new Lane(this, program, client as Client, `${program.name}-${at}`).run(),
    )
    await Promise.all(lanes)
    const startMs = this.cluster.world.nowMs
    await client.close()
    const tookMs = this.cluster.world.nowMs - startMs
    if (tookMs > 1_000) this.say(`close took ${tookMs} ms`)
  }

  /** Checks that finished programs leak no timers or connections. */
  checkClosed(): void {
    const { network } = this.cluster
    for (const { name, openTimers } of this.programs) {
      if (openTimers.size > 0) {
        this.say(`${name} has ${openTimers.size} timers left: ${[...openTimers].join()}`)
      }
      const streams = [...network.streams].filter(({ host }) => host.name === name)
      if (streams.length > 0) this.say(`${name} has ${streams.length} connections left`)
    }
  }

  async #check(): Promise<void> {
    const { cluster } = this
    const { world } = cluster
    this.checkClosed()
    await world.runFor(60_000, () => {
      return cluster.shards.every((servers) => {
        const at = servers.map(({ replica }) => replica?.machine.appliedIndex ?? -1)
        return at.length === 3 && at.every((index) => index === at[0] && index > 0)
      })
    })
    const unchecked = new Set(this.ended.keys())
    for (const server of cluster.servers) {
      const machine = server.replica?.machine
      if (!machine) {
        this.say(`${server.host.name} is not up at the end`)
        continue
      }
      const { shard } = machine.config
      for (const [key, states] of this.ended) {
        if (shard && !rangesOf(shard).some((range) => isIn(range, hashOf(key)))) continue
        unchecked.delete(key)
        const value = machine.get(key)?.value.toString() ?? null
        if (!states.includes(value)) {
          const which = states.map(shown).join(' or ')
          this.say(`${server.host.name} has ${shown(value)} for ${key}, not ${which}`)
        }
      }
    }
    if (unchecked.size > 0) this.say(`no shard owns ${[...unchecked].join(', ')}`)
    for (const servers of cluster.shards) {
      const sessions = servers.map(({ replica }) =>
        JSON.stringify([...(replica?.machine.sessions.encoded() ?? [])].sort()),
      )
      if (new Set(sessions).size > 1) this.say('servers differ in their sessions')
    }
    // The writes below reach only one shard, and have no login.
    if (cluster.shards.length > 1 || this.plan.addsUsers) return
    // Sessions expire only when writes advance the log time.
    for (let left = 17; left > 0; left--) {
      await cluster.pass(4_000)
      await cluster.ask('set last 0 0 1\r\n1\r\n')
    }
    for (const { replica, host } of cluster.servers) {
      const count = replica?.machine.sessions.count ?? 0
      if (count > 3) this.say(`${host.name} has ${count} sessions at the end`)
    }
  }
}

export class ProgramIo {
  readonly io: Io
  readonly name: string
  readonly openTimers = new Set<number>()

  constructor(world: World, cluster: SmallCluster, name: string) {
    this.name = name
    const io = settlingPromises(world, new Host(world, cluster.network, name).boot())
    let count = 0
    this.io = {
      ...io,
      timers: {
        ...io.timers,
        after: (delayMs, run) => {
          const id = count++
          this.openTimers.add(id)
          const timer = io.timers.after(delayMs, () => {
            this.openTimers.delete(id)
            run()
          })
          return {
            cancel: () => {
              this.openTimers.delete(id)
              timer.cancel()
            },
          }
        },
      },
    }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.io.timers.after(ms, resolve)
    })
  }
}

class Lane {
  readonly #libraryRun: LibraryRun
  readonly #program: ProgramIo
  readonly #client: Client
  readonly #name: string
  #generation = 0
  #state: State = null
  #valueCount = 0

  constructor(libraryRun: LibraryRun, program: ProgramIo, client: Client, name: string) {
    this.#libraryRun = libraryRun
    this.#program = program
    this.#client = client
    this.#name = name
  }

  get #key(): string {
    return `${this.#name}-${this.#generation}`
  }

  async run(): Promise<void> {
    const { world } = this.#libraryRun.cluster
    const { idleChance } = this.#libraryRun.plan
    while (!this.#libraryRun.isStopped) {
      if (world.chance(idleChance)) await this.#program.sleep(world.between(15_000, 90_000))
      else await this.#program.sleep(world.between(0, world.chance(0.1) ? 2_000 : 100))
      await (world.chance(0.1) ? this.#burst() : this.#step())
    }
    this.#libraryRun.ended.set(this.#key, [this.#state])
  }

  /**
   * Makes a call and checks its result against the model.
   * @param resultOf Converts the predicted reply to the library's result.
   */
  async #call<T>(
    operation: Operation,
    resultOf: (predicted: Prediction) => T,
    make: (options: { timeoutMs: number; signal?: AbortSignal }) => Promise<T>,
    what: string = operation.kind,
  ): Promise<void> {
    const libraryRun = this.#libraryRun
    const { world } = libraryRun.cluster
    const timeoutMs = world.pick(libraryRun.plan.timeoutsMs)
    const controller = world.chance(libraryRun.plan.abortChance) ? new AbortController() : null
    if (controller) {
      world.after(world.between(0, world.chance(0.5) ? 10 : timeoutMs), () => {
        world.hasPromises = true
        controller.abort()
      })
    }
    const startMs = world.nowMs
    libraryRun.callCount++
    const before = this.#state
    const predicted = predict(before, operation)
    const expected = resultOf(predicted)
    const after = predicted.value
    try {
      const reply = await make({ timeoutMs, ...(controller && { signal: controller.signal }) })
      if (show(reply) !== show(expected)) {
        libraryRun.say(
          `${what} ${this.#key} (from ${startMs.toFixed()}) of ${shown(before)} -> ${show(reply).slice(0, 200)}, not ${show(expected).slice(0, 200)}`,
        )
        this.#leave([before, after])
      } else this.#state = after
    } catch (error) {
      if (!(error instanceof StoreError)) {
        libraryRun.say(`${what} ${this.#key}: ${(error as Error).stack}`)
        return
      }
      const tookMs = world.nowMs - startMs
      if (error.code !== 'aborted') {
        libraryRun.errors.push(
          `${(startMs / 1000).toFixed(3)} s, ${what} after ${tookMs.toFixed()} of ${timeoutMs} ms: ${error.code} ${error.definite} ${error.message}`,
        )
      }
      const isEarly = tookMs < timeoutMs - 5 && timeoutMs > 2_000
      if (isEarly && !error.definite && error.code !== 'aborted') {
        libraryRun.say(
          `${what} ${this.#key} failed after ${tookMs} of ${timeoutMs} ms: ${error.message}`,
        )
      }
      if (!error.definite) {
        libraryRun.unknownCount++
        if (operation.kind === 'get') libraryRun.say(`a read is not definite: ${error.message}`)
        this.#leave([before, after])
      }
    }
    const tookMs = world.nowMs - startMs
    if (tookMs > timeoutMs + LATE_MS) {
      libraryRun.say(`${what} ${this.#key} took ${tookMs} of ${timeoutMs} ms`)
    }
  }

  async #burst(): Promise<void> {
    const { world } = this.#libraryRun.cluster
    const key = `${this.#name}-order${this.#valueCount++}`
    const pause = (msMax: number) => this.#program.sleep(world.between(0, msMax))
    const disorder = await checkOrderedCalls(world, this.#client, key, pause)
    if (disorder) this.#libraryRun.say(disorder)
  }

  #leave(states: State[]): void {
    this.#libraryRun.ended.set(this.#key, states)
    this.#generation++
    this.#state = null
  }

  async #step(): Promise<void> {
    const { world } = this.#libraryRun.cluster
    const client = this.#client
    const key = this.#key
    const state = this.#state
    const isThere = state !== null
    const isNumber = isThere && /^\d{1,15}$/.test(state)
    const isLarge = world.chance(this.#libraryRun.plan.largeChance)
    const fragment = `<${this.#valueCount++}${isLarge ? 'x'.repeat(world.integer(1_000, 200_000)) : ''}>`
    /** An empty or very long value is deleted instead of extended. */
    const mayGrow = state !== '' && (state?.length ?? 0) <= 400_000
    const set = (value: string) =>
      this.#call(
        { kind: 'set', value },
        () => undefined,
        (o) => client.set(key, value, o),
      )
    const remove = () => this.#call({ kind: 'delete' }, isSuccess, (o) => client.delete(key, o))
    const store = (kind: 'add' | 'replace' | 'append' | 'prepend', value: string) =>
      this.#call({ kind, value }, isSuccess, (o) => client[kind](key, value, o))
    switch (world.integer(0, 13)) {
      case 0:
        return set(fragment)
      case 1:
        return store('add', '7')
      case 2:
        return store('replace', fragment)
      case 3:
      case 4:
        return mayGrow ? store('append', fragment) : remove()
      case 5:
        return mayGrow ? store('prepend', fragment) : remove()
      case 6:
        if (world.chance(0.5)) return
        return remove()
      case 7:
        return this.#call({ kind: 'touch', exptime: 100_000 }, isSuccess, (o) =>
          client.touch(key, 100_000, o),
        )
      case 8:
        return this.#call({ kind: 'get' }, bufferOf, (o) => client.get(key, o))
      case 9:
        if (!mayGrow) return
        return this.#call(
          { kind: 'ms', mode: 'A', value: fragment, vivify: 0 },
          bufferOf,
          (o) => client.update(key, (value) => `${value ?? ''}${fragment}`, o),
          'update',
        )
      case 10: {
        const item = await client.gets(key).catch(() => undefined)
        if (item === undefined) return
        if ((item === null) === isThere)
          this.#libraryRun.say(`gets ${key}: ${item}, not ${shown(state)}`)
        if (!item) return
        const isRight = world.chance(0.8)
        return this.#call(
          { kind: 'cas', value: fragment, unique: isRight ? CURRENT_UNIQUE : '2' },
          ({ status }) => status.toLowerCase(),
          (o) => client.cas(key, fragment, item.casUnique + (isRight ? 0n : 1n), o),
        )
      }
      default: {
        if (!isNumber) return set('5')
        const count = world.chance(0.3) ? world.integer(2, 20) : 1
        if (count === 1) {
          return this.#call(
            { kind: 'incr', delta: 1 },
            ({ status }) => BigInt(status),
            (o) => client.incr(key, 1, o),
          )
        }
        return this.#incrMany(key, BigInt(state), count)
      }
    }
  }

  /** Runs concurrent increments, each of which must return a distinct number. */
  async #incrMany(key: string, from: bigint, count: number): Promise<void> {
    const libraryRun = this.#libraryRun
    libraryRun.callCount += count
    const timeoutMs = libraryRun.cluster.world.pick(libraryRun.plan.timeoutsMs)
    let openCount = 0
    const sums: (bigint | null)[] = []
    await Promise.all(
      Array.from({ length: count }, () =>
        client(this.#client).then(
          (sum) => sums.push(sum),
          (error: StoreError) => {
            libraryRun.errors.push(
              `incrs of ${timeoutMs} ms: ${error.code} ${error.definite} ${error.message}`,
            )
            if (!error.definite) openCount++
          },
        ),
      ),
    )
    function client(of: Client) {
      return of.incr(key, 1, { timeoutMs })
    }
    const sorted = sums.map(Number).sort((a, b) => a - b)
    const isWrong =
      new Set(sorted).size < sorted.length ||
      sorted.some((sum) => sum <= Number(from) || sum > Number(from) + sums.length + openCount)
    if (isWrong) libraryRun.say(`incrs of ${key} from ${from}: ${sorted}, and ${openCount} unknown`)
    const least = Math.max(Number(from) + sums.length, sorted.at(-1) ?? 0)
    if (openCount === 0) this.#state = String(least)
    else {
      const most = Number(from) + sums.length + openCount
      libraryRun.unknownCount += openCount
      this.#leave(Array.from({ length: most - least + 1 }, (_, at) => String(least + at)))
    }
  }
}

function isSuccess({ status }: Prediction): boolean {
  return ['STORED', 'DELETED', 'TOUCHED'].includes(status)
}

function bufferOf({ value }: Prediction): Buffer | null {
  return value === null ? null : Buffer.from(value)
}

function show(value: unknown): string {
  if (Buffer.isBuffer(value)) return `"${value}"`
  return typeof value === 'bigint' ? `${value}n` : String(value)
}

function shown(state: State): string {
  if (state === null) return 'nothing'
  return state.length > 100 ? `${state.slice(0, 50)}… (${state.length})` : `"${state}"`
}

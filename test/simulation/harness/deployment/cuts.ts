/** Network cuts as the only fault: a short cut causes no error, and in a long cut calls fail at once. */
import type { Io } from '../../../../src/io/io.ts'
import { SERVE_REQUEST_TIMEOUT_MS } from '../../../../src/options/defaults.ts'
import { WHY_SKIPPED } from '../../../../src/server/memcached/pinned-reads.ts'
import { fail } from '../checks/invariants.ts'
import type { Invariant } from '../checks/names.ts'
import { type TimedParts, timedCall } from '../clients/timed-call.ts'
import type { Machine } from '../clusters/token-machine.ts'
import { Host } from '../environment/host.ts'
import { SYN_RETRY_MS } from '../environment/network.ts'
import type { LimitName } from '../known-limits.ts'
import { awaitReplication } from './clones.ts'
import type { Site } from './site.ts'

const NO_ERROR = 'a short cut causes no error'
const AT_ONCE = 'calls fail at once in a long outage'
const WORKS_AGAIN = 'calls work again as soon as there is a leader'

const SKIPPED_READ = `SERVER_ERROR ${WHY_SKIPPED}`
const HIDDEN_WRITE = /^SERVER_ERROR outcome unknown.*leadership changed/

const SHORT_MS = 3_000
const CALL_COUNT = 10
/** It covers a connection, a request and a batching delay. */
const AT_ONCE_MS = 100
/** Lets the site get over the previous step, which the link checks remember for some seconds. */
const CALM_MS = 4_000

/** Requests for a new key, and their replies. */
const SCRIPTS: readonly ((key: string) => readonly [requests: string, replies: string])[] = [
  (key) => [`get ${key}\r\n`, 'END\r\n'],
  (key) => [`delete ${key}\r\n`, 'NOT_FOUND\r\n'],
  (key) => [store('set', key, 'a'), 'STORED\r\n'],
  (key) => [`${store('add', key, '1')}incr ${key} 1\r\n`, 'STORED\r\n2\r\n'],
  (key) => [
    `get ${key}\r\n${store('set', key, 'a')}${store('set', key, 'b')}mg ${key} v\r\n`,
    'END\r\nSTORED\r\nSTORED\r\nVA 1\r\nb\r\n',
  ],
]

/** One cut of up to 3 s, or several, each as soon as the calls of the previous cut are answered. */
export async function cutBriefly(site: Site): Promise<void> {
  const { world, machines } = site
  await world.runFor(CALM_MS)
  for (let left = world.pick([1, 2, 3]); left > 0; left--) {
    const calls = new Calls(site)
    const cutMs = world.pick([SHORT_MS, SHORT_MS, world.between(100, SHORT_MS)])
    const victims = cutSome(site)
    for (const machine of machines) calls.expectSuccess(machine, NO_ERROR)
    calls.spread(cutMs, () => calls.expectSuccess(world.pick(victims), NO_ERROR))
    calls.expectOrder(world.pick(victims), world.between(0, cutMs))
    await world.runFor(cutMs)
    site.reconnect()
    for (const machine of machines) calls.expectSuccess(machine, NO_ERROR)
    await calls.finish()
  }
}

export async function cutForLong(site: Site): Promise<void> {
  const { world, machines } = site
  const calls = new Calls(site)
  await world.runFor(CALM_MS)
  const victims = cutSome(site)
  const overMs = world.nowMs + SERVE_REQUEST_TIMEOUT_MS
  const call = (): void => calls.expectReply(world.pick(victims), overMs)
  // The server must also notice an outage in which no client has called.
  if (world.chance(0.5)) calls.spread(SERVE_REQUEST_TIMEOUT_MS, call)
  await world.runFor(SERVE_REQUEST_TIMEOUT_MS)
  const restMs = world.between(300, 3_000)
  calls.spread(restMs - AT_ONCE_MS, call)
  await world.runFor(restMs)
  site.reconnect()
  const leaderless = new Set(machines)
  site.onEvent = () => {
    for (const machine of leaderless) {
      if (!machine.replica?.raft.leaderId) continue
      leaderless.delete(machine)
      calls.expectSuccess(machine, WORKS_AGAIN)
    }
  }
  await site.until(() => (leaderless.size > 0 ? 'a machine has no leader' : null))
  site.onEvent = () => {}
  await calls.finish()
  await site.checkHealthy()
  const applied = calls.refusedKeys.find((key) => site.leader?.replica?.machine.look(key))
  if (applied) fail('a write that was not stored is never applied', applied)
}

/** @returns the machines that have lost their majority. */
function cutSome(site: Site): readonly Machine[] {
  const { world, machines, leader } = site
  const follower = world.pick(machines.filter((machine) => machine !== leader))
  const choices = [[follower]]
  if (leader && machines.length > 2) choices.push([leader], [leader], machines)
  if (leader && machines.length > 3) choices.push([leader, follower])
  const victims = world.pick(choices)
  site.network.connectRetryMs = SYN_RETRY_MS
  world.trace('!', () => `cutting off ${victims.map(({ host }) => host.name).join(', ')}`)
  if (victims === machines) for (const machine of machines) site.isolate([machine])
  else site.isolate(victims)
  return victims
}

/** The calls of the sites on the machines. Each has its own connection and its own key. */
class Calls {
  readonly refusedKeys: string[] = []
  readonly #site: Site
  /** A new host with an empty DNS cache. Not drawn: 'client with an outdated address'. */
  readonly #io: Io
  /** Judge the errors that a snapshot may explain, which can arrive before that snapshot. */
  readonly #lateChecks: (() => void)[] = []
  #count = 0
  #openCount = 0

  constructor(site: Site) {
    const { world, network } = site
    this.#site = site
    this.#io = new Host(world, network, `callers-${world.eventCount}`).boot()
  }

  spread(spanMs: number, call: () => void): void {
    const { world } = this.#site
    for (let left = CALL_COUNT; left > 0; left--) world.after(world.between(0, spanMs), call)
  }

  expectSuccess(machine: Machine, checker: Invariant): void {
    const key = this.#newKey()
    const [requests, replies] = this.#site.world.pick(SCRIPTS)(key)
    this.#expect(machine, checker, key, [[0, requests]], replies)
  }

  /** A write must not overtake an earlier write of its connection, which a cut leader has logged. */
  expectOrder(machine: Machine, gapMs: number): void {
    const key = this.#newKey()
    const parts = [
      [0, store('set', key, '1')],
      [gapMs, `incr ${key} 1\r\n`],
    ] as const
    this.#expect(machine, NO_ERROR, key, parts, 'STORED\r\n2\r\n')
  }

  /** @param overMs When the outage outlasts the timeout. */
  expectReply(machine: Machine, overMs: number): void {
    const { world, driver } = this.#site
    const key = this.#newKey()
    const [requests] = world.pick(SCRIPTS)(key)
    const dueMs = Math.max(world.nowMs, overMs) + AT_ONCE_MS
    this.#call(machine, [[0, requests]], (reply) => {
      if (!/STORED|outcome unknown/.test(reply)) this.refusedKeys.push(key)
      const lateMs = Math.round(world.nowMs - dueMs)
      if (lateMs > 0) driver.failLater(AT_ONCE, `${machine.host.name}, ${lateMs} ms late: ${reply}`)
    })
  }

  async finish(): Promise<void> {
    await this.#site.until(() => (this.#openCount > 0 ? 'a call has no reply' : null))
    if (this.#lateChecks.length > 0) await awaitReplication(this.#site)
    for (const check of this.#lateChecks) check()
  }

  #expect(
    machine: Machine,
    checker: Invariant,
    key: string,
    parts: TimedParts,
    wanted: string,
  ): void {
    const { driver, visitors } = this.#site
    const { isLeader } = machine
    const state = machine.replica?.machine
    this.#call(machine, parts, (reply) => {
      if (reply === wanted || (visitors.evicted.has(key) && !reply.includes('ERROR'))) return
      const what = `${machine.host.name}, ${key}: ${JSON.stringify(reply)}`
      const limits = snapshotLimitsIn(reply, wanted, isLeader)
      if (!limits) return driver.failLater(checker, what)
      this.#lateChecks.push(() => {
        // Only a snapshot replaces the state machine.
        if (machine.replica?.machine === state) fail(checker, what)
        for (const name of limits) driver.meetLimit(name)
      })
    })
  }

  #call({ host }: Machine, parts: TimedParts, onReply: (reply: string) => void): void {
    this.#openCount++
    timedCall(this.#io, host, parts, (reply) => {
      this.#openCount--
      onReply(reply)
    })
  }

  #newKey(): string {
    return `session:cut-${Math.floor(this.#site.world.nowMs)}-${this.#count++}`
  }
}

/** @returns the limits that explain every wrong line of a reply; null if there is another wrong line. */
export function snapshotLimitsIn(
  reply: string,
  wanted: string,
  wasLeader: boolean,
): LimitName[] | null {
  const [lines, wantedLines] = [reply.split('\r\n'), wanted.split('\r\n')]
  if (lines.length !== wantedLines.length) return null
  const limits: LimitName[] = []
  for (const [at, line] of lines.entries()) {
    if (line === wantedLines[at]) continue
    // The hidden write was not applied, so the `incr` after it finds nothing.
    if (line === 'NOT_FOUND' && limits.includes('write hidden by a snapshot')) continue
    if (line === SKIPPED_READ && wantedLines[at + 1] === 'STORED')
      limits.push('read skipped by a snapshot')
    else if (HIDDEN_WRITE.test(line) && wasLeader) limits.push('write hidden by a snapshot')
    else return null
  }
  return limits
}

function store(verb: string, key: string, value: string): string {
  return `${verb} ${key} 0 0 ${value.length}\r\n${value}\r\n`
}

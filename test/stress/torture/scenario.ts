/**
 * One scenario: clients run against a cluster under faults. After recovery, all servers must return
 * the same data, and the history must be linearizable.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { byKey } from '../../simulation/harness/linearizability/search.ts'
import { type ProcessCluster, TestCluster } from '../../support/cluster.ts'
import { TestTokenCluster } from '../../support/token-cluster.ts'
import { awaitCachedReads, recordRemovals } from './cache-mode.ts'
import { Clients, readAll } from './clients.ts'
import {
  createDeployment,
  type Deployment,
  type DeploymentOptions,
  READY_MS,
} from './deployment.ts'
import { History } from './history.ts'
import { LeasedReads } from './leased-reads.ts'
import { type Fault, type FaultEvent, Nemesis } from './nemesis.ts'

/** How long the clients keep running after recovery. */
const RECOVERED_MS = 1_500
/**
 * Unknown outcomes are decided within the request timeout. Expiry and delayed flushes take up to
 * 3 s more, so no item can vanish between two final reads that wait this long after that timeout.
 */
const SETTLE_MS = 5_000
const DEATH_WATCH_MS = 100
const LINES_MAX = 60

export interface ScenarioOptions extends DeploymentOptions {
  readonly name: string
  readonly faults: (cluster: ProcessCluster, nemesis: Nemesis) => readonly Fault[]
  readonly print: (line: string) => void
  /** Receives the function that aborts the scenario. */
  readonly onStart: (end: () => Promise<void>) => void
}

/** @returns whether the scenario passed. */
export async function runScenario(options: ScenarioOptions): Promise<boolean> {
  const { name, seconds, places, hasToken, print } = options
  const servers = `${places.servers.length} servers${hasToken ? ' with a token' : ''}, reads by ${options.reads}`
  print(`${name}: ${servers}${options.isCacheMode ? ', cache mode' : ''}, ${seconds} s of faults`)
  const deployment = await createDeployment(options)
  const { cluster } = deployment
  options.onStart(async () => {
    await cluster.killAll()
    rmSync(cluster.directory, { recursive: true, force: true })
  })
  const scenario = new Scenario(deployment, options)
  let problems: string[]
  try {
    await deployment.start()
    problems = [...(await scenario.run()), ...deployment.problems()]
  } catch (error) {
    problems = [`the scenario did not finish: ${error instanceof Error ? error.stack : error}`]
  }
  const status = await cluster.status().catch(String)
  await cluster.killAll()
  for (const line of scenario.report()) print(`  ${line}`)
  if (problems.length === 0) {
    await cluster.stop()
    print('  0 violations')
    return true
  }
  for (const problem of problems) print(`\n${problem}`)
  print(`\nstatus at the end: ${JSON.stringify(status)}`)
  print(`${problems.length} violations; kept: ${scenario.keepEvidence(problems)}`)
  return false
}

class Scenario {
  readonly #cluster: ProcessCluster
  readonly #options: ScenarioOptions
  readonly #settleMs: number
  readonly #history = new History()
  readonly #nemesis: Nemesis
  readonly #deaths: string[] = []
  #checked = ''
  /** undefined if the cluster's leased reads are not counted. */
  #leasedCount: number | undefined

  constructor({ cluster, requestTimeoutMs, steps }: Deployment, options: ScenarioOptions) {
    this.#settleMs = requestTimeoutMs + SETTLE_MS
    this.#cluster = cluster
    this.#options = options
    this.#nemesis = new Nemesis(cluster, (nemesis) => [
      ...options.faults(cluster, nemesis),
      ...steps(nemesis),
    ])
  }

  /** @returns the problems found. */
  async run(): Promise<string[]> {
    const cluster = this.#cluster
    const history = this.#history
    const watch = setInterval(() => this.#watchForDeaths(), DEATH_WATCH_MS)
    history.start()
    const clients = new Clients(cluster.servers, history, this.#options.isCacheMode)
    if (this.#options.reads !== 'quorum') clients.addSteadyReaders()
    const problems: string[] = []
    try {
      await this.#runFaults()
      if (this.#leasedCount === 0) problems.push('no follower answered a read under a lease')
      await cluster.ready(READY_MS)
      await delay(RECOVERED_MS)
      history.countGap(performance.now())
      await clients.stop()
      await delay(this.#settleMs)
      if (this.#options.isCacheMode) await Promise.all(cluster.servers.map(awaitCachedReads))
      problems.push(...(await this.#finalReads()))
    } catch (error) {
      problems.push(
        `no recovery after the faults: ${error instanceof Error ? error.message : error}`,
      )
    } finally {
      clearInterval(watch)
      await clients.stop()
    }
    problems.push(...this.#deaths, ...this.#checkHistory())
    return problems
  }

  async #runFaults(): Promise<void> {
    const cluster = this.#cluster
    const isCounted = cluster instanceof TestTokenCluster && cluster.hasMetrics
    const leasedReads = isCounted ? new LeasedReads(cluster) : undefined
    try {
      await this.#nemesis.run(performance.now() + this.#options.seconds * 1_000)
    } finally {
      this.#leasedCount = leasedReads?.stop()
    }
  }

  /** Records processes that exited without being killed. */
  #watchForDeaths(): void {
    const all = [
      ...this.#cluster.servers.map(({ cport, process }) => [`server ${cport}`, process] as const),
      ['load balancer', this.#cluster instanceof TestCluster && this.#cluster.balancer] as const,
    ]
    for (const [who, child] of all) {
      if (!child || (child.exitCode === null && child.signalCode === null)) continue
      const what = `${who} exited unexpectedly: ${child.exitCode ?? child.signalCode}`
      if (this.#deaths.includes(what)) continue
      this.#deaths.push(what)
      this.#nemesis.isStopped = true
    }
  }

  async #finalReads(): Promise<string[]> {
    const keys = [...byKey(this.#history.entries).keys()]
    const [first, ...others] = await Promise.all(
      this.#cluster.servers.map(async (server) => ({
        server,
        found: await readAll(server, keys, this.#history),
      })),
    )
    return others.flatMap(({ server, found }) =>
      keys
        .filter((key) => found.get(key) !== first?.found.get(key))
        .map(
          (key) =>
            `servers differ: ${key} is ${first?.found.get(key)} on ${first?.server.cport}, ` +
            `${found.get(key)} on ${server.cport}`,
        ),
    )
  }

  #checkHistory(): string[] {
    const startMs = performance.now()
    const history = this.#history
    if (this.#options.isCacheMode) recordRemovals(history, this.#cluster.log)
    const { keyCount, violations, undecidedKeys, longest } = history.check()
    const tookMs = Math.round(performance.now() - startMs)
    this.#checked =
      `checked ${keyCount} keys, at most ${longest} operations each, in ${tookMs} ms: ` +
      `${undecidedKeys.length} undecided`
    return [
      ...history.surprises.map((surprise) => `invalid reply: ${surprise}`),
      ...violations.map(({ key, unplaced, history: operations }) => {
        const isUnplaced = new Set<unknown>(unplaced)
        const lines = operations.map(
          (entry) => `${isUnplaced.has(entry) ? '>' : ' '} ${history.line(entry)}`,
        )
        const at = Math.max(0, lines.findIndex((line) => line.startsWith('>')) - LINES_MAX / 2)
        return [
          `${key} is not linearizable; no valid order for the marked operations (start, end, client, server):`,
          ...lines.slice(at, at + LINES_MAX),
        ].join('\n')
      }),
    ]
  }

  report(): string[] {
    const history = this.#history
    const { gap, startMs } = history
    const names = count(this.#nemesis.events.map((event) => event.name))
    const operations = [...history.outcomes].map(([kind, outcomes]) => {
      const sorted = [...outcomes].sort((a, b) => b[1] - a[1])
      return `    ${kind}: ${sorted.map(([outcome, times]) => `${outcome} ${times}`).join(', ')}`
    })
    const total = [...history.outcomes.values()]
      .flatMap((outcomes) => [...outcomes.values()])
      .reduce((sum, times) => sum + times, 0)
    const meanwhile = this.#nemesis.events.filter(
      (event) => event.startMs < gap.untilMs && event.endMs > gap.sinceMs,
    )
    return [
      `${this.#nemesis.events.length} faults`,
      ...[...names].sort((a, b) => b[1] - a[1]).map(([fault, times]) => `    ${times} ${fault}`),
      `${total} operations`,
      ...operations.sort(),
      ...(this.#leasedCount === undefined
        ? []
        : [`at least ${this.#leasedCount} leased reads at followers`]),
      `longest time without an acknowledged write: ${Math.round(gap.untilMs - gap.sinceMs)} ms, ` +
        `${((gap.sinceMs - startMs) / 1_000).toFixed(1)} s after the start`,
      `    meanwhile: ${meanwhile.map((event) => this.#describe(event)).join('; ') || 'nothing'}`,
      this.#checked,
    ]
  }

  #describe({ name, startMs, endMs }: FaultEvent): string {
    const at = (ms: number) => ((ms - this.#history.startMs) / 1_000).toFixed(1)
    return `${name} (${at(startMs)} to ${at(endMs)} s)`
  }

  /** @returns the directory with the data, the history and the process logs. */
  keepEvidence(problems: readonly string[]): string {
    const directory = join(this.#cluster.directory, 'torture')
    mkdirSync(directory, { recursive: true })
    const write = (file: string, lines: readonly string[]) =>
      writeFileSync(join(directory, file), `${lines.join('\n')}\n`)
    write('problems', problems)
    write('log', [this.#cluster.log])
    write(
      'faults',
      this.#nemesis.events.map((event) => this.#describe(event)),
    )
    write(
      'history',
      this.#history.entries.map((entry) => this.#history.line(entry)),
    )
    return this.#cluster.directory
  }
}

function count(names: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1)
  return counts
}

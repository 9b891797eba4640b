/**
 * A seed of one server with a volatile cache, through power losses, stalled and failed disks, changes
 * of the lists, and growth into a cluster. The cache must open sessions, store items and expire them
 * while the disk stalls. It must hold no kept item, and return no old value.
 */
import { persistsSessions as isPersisting } from '../../../../src/protocol/cluster/settings.ts'
import { hasDisposableCache } from '../../../../src/server/keystore/emptying.ts'
import { CRASH_POLICIES } from '../../../support/io/memory-disk.ts'
import type { Dice } from '../../../support/random.ts'
import { whyDifferent } from '../checks/convergence.ts'
import { fail } from '../checks/invariants.ts'
import type { Invariant } from '../checks/names.ts'
import { checkLockReadBack, checkSessionLocks } from '../clients/session-locks.ts'
import { SoleWriter } from '../clients/sole-writer.ts'
import { Traffic } from '../clients/traffic.ts'
import { configure } from '../clusters/configure.ts'
import { prepareVolatile, START_MS } from '../clusters/volatile-server.ts'
import { set } from '../clusters/with-proxy.ts'
import type { OnTrace } from '../environment/world.ts'
import { FLUSH, Recorder } from '../linearizability/recorder.ts'
import { aimedFaults } from '../plans/draw-faults.ts'
import { type Drawn, type Plan, STANDALONE } from '../plans/plan.ts'
import { Driver, type SimulationResult, waitUntil } from './driver.ts'

const STEP_COUNT = 15
const LIST_CHANGE_COUNT = 8
/** A change of the lists needs several turns for this many items. */
const CACHED_ITEMS_MAX = 4_000
const SHORT_LIST = ['session:']
const LONG_LIST = ['session:', 'either:']
const KEEP_LISTS = [SHORT_LIST, LONG_LIST]
const EXCEPT = ['session:except:']
const UNTIL_STOP = { lastsMs: Number.POSITIVE_INFINITY }
const NO_OLD_VALUE = 'no old value is served after a failed disk'
/** Evictable keys that look like sessions. */
const POSSIBLE = 'sid:'
const WATCHED_KEY = 'page:watched'

type Standalone = ReturnType<typeof prepareVolatile>

const STEPS = [
  'restart',
  'restart',
  'lists',
  'lists',
  'stall',
  'failed disk',
  'lost replies',
  'watch',
  'keep',
  'possible sessions',
] as const

interface VolatilePlan extends Plan {
  readonly steps: readonly (typeof STEPS)[number][]
}

export function drawVolatilePlan(dice: Dice): Drawn<VolatilePlan> {
  return {
    topology: STANDALONE,
    // This concerns the grown cluster. A standalone server always has the shipped timing.
    timing: 'slowed',
    features: ['eviction', 'volatile cache', 'persistent sessions'],
    // With the longer timeout, a write outlasts the longest stall.
    settings: { segmentBytes: 16_000, requestTimeoutMs: dice.pick([2_000, 5_000]) },
    clients: ['traffic', 'library', 'sole writer', 'watchers'],
    actions: ['change of the lists', 'growth'],
    faults: aimedFaults(['power loss', 'stalled disk', 'failed disk', 'lost replies']),
    steps: Array.from({ length: STEP_COUNT }, () => dice.pick(STEPS)),
  }
}

export class VolatileRun {
  readonly #plan: VolatilePlan
  readonly #standalone: Standalone
  readonly #driver: Driver
  #isVolatile = true
  #watched: string | null = null
  #count = 0

  constructor(plan: VolatilePlan, onTrace: OnTrace) {
    this.#plan = plan
    this.#standalone = prepareVolatile(plan.seed, plan.settings)
    const { cluster, server } = this.#standalone
    cluster.world.onTrace = onTrace
    this.#driver = new Driver(plan, cluster, [server])
    this.#driver.faults.clientHosts.push('proxy', 'library')
  }

  run(): Promise<SimulationResult> {
    return this.#driver.run(() => this.#run())
  }

  async #run(): Promise<void> {
    const { cluster, scenario, server, restart, library } = this.#standalone
    const { world } = cluster
    await world.runFor(START_MS)
    await this.#stallSessionLocks()
    await restart({ except: EXCEPT })
    const client = await library('library')
    const prefixes = ['session:', 'session:', 'page:', 'either:', 'lock:', POSSIBLE, ...EXCEPT]
    const traffic = new Traffic(cluster, this.#driver, {
      prefixes,
      depths: [1, 3, 6],
      pauseMsMax: 120,
      pickHost: () => (world.chance(0.2) ? 'proxy' : server.host.name),
      pickServer: () => server.host.name,
    })
    traffic.useLibrary(client)
    const watch = async () => {
      // Power losses in a row can outlast the timeout, which would otherwise end the watch.
      const items = client.watch(WATCHED_KEY, { onStale: () => {} })
      for await (const item of items) this.#watched = item && String(item.value)
    }
    watch().catch((error) => this.#driver.defer(error))
    const writer = new SoleWriter(scenario)
    for (let count = 0; count < 5; count++) await writer.check(scenario.process)
    const steps = {
      restart: () => this.#restart(),
      lists: () => this.#changeLists(),
      stall: () => this.#stall(),
      'failed disk': () => this.#failDisk(),
      'lost replies': () => this.#loseReplies(),
      watch: () => this.#checkWatch(),
      keep: () => this.#keepCachedItems(),
      'possible sessions': () => this.#persistSessions(),
    }
    for (const step of this.#plan.steps) {
      server.host.syncDelayMs = [0, world.pick([1, 20, 20])]
      await world.runFor(world.between(0, 100))
      await writer.check(server)
      await steps[step]()
    }
    prefixes.push('either:', 'either:', 'either:')
    await this.#keepDeferredKeys()
    await this.#stallBehindNoreply(writer)
    await this.#grow()
    traffic.isStopped = true
    await world.runFor(3_000)
    await waitUntil(world, () => whyDifferent(cluster.servers), { timeoutMs: 15_000 })
    traffic.checkHistory()
  }

  async #restart(
    keep = this.#standalone.cluster.world.pick(KEEP_LISTS),
    isVolatile = this.#standalone.cluster.world.chance(0.75),
    persistsSessions = isVolatile && this.#standalone.cluster.world.chance(0.5),
  ): Promise<void> {
    const { cluster, restart } = this.#standalone
    const { world } = cluster
    const { history } = this.#driver
    this.#driver.faults.count('power loss')
    const recorder = new Recorder(world, history, 'restart')
    const isRemoved = (key: string) =>
      key.startsWith('page:') || (!persistsSessions && key.startsWith(POSSIBLE))
    const pages = new Set(history.map(({ key }) => key).filter(isRemoved))
    const flushes = isVolatile ? [...pages].map((key) => recorder.begin(key, FLUSH)) : []
    const modes = {
      isVolatile,
      persistsSessions,
      isCacheMode: persistsSessions || world.chance(0.3),
    }
    await restart({ except: EXCEPT, keep, ...modes }, world.pick(CRASH_POLICIES))
    for (const flush of flushes) recorder.end(flush, { status: 'OK' })
    this.#isVolatile = isVolatile
  }

  /**
   * Without the volatile cache, locks are logged, and the stall may outlast the request timeout.
   * In cache mode, the eviction of every failed write's key would hide a lock that is left behind.
   */
  async #stallSessionLocks(): Promise<void> {
    const standalone = this.#standalone
    const { faults } = this.#driver
    const stall = (): (() => void) => {
      faults.inject('stalled disk', UNTIL_STOP)
      return () => faults.stop()
    }
    await standalone.restart({ isVolatile: false, isCacheMode: false })
    await checkSessionLocks(standalone, stall, standalone.cluster.world.between(1_000, 12_000))
    await checkLockReadBack(standalone, stall)
  }

  /** Extends the list while writes are deferred, which a change at a random time seldom meets. */
  async #keepDeferredKeys(): Promise<void> {
    const { cluster, server } = this.#standalone
    const { world } = cluster
    while (!this.#isVolatile) await this.#restart()
    server.host.syncDelayMs = [10, 30]
    for (let count = 0; count < LIST_CHANGE_COUNT; count++) {
      await this.#changeLists(SHORT_LIST)
      // The items that were kept stay in the log, so the clients must first reach new keys.
      await world.runFor(world.between(100, 300))
      await world.runFor(300, () => server.replica?.volatileCache?.isAnyDeferred === true)
      await this.#changeLists(LONG_LIST)
    }
  }

  /** A page is deferred behind a session, and the disk stalls for longer than a read would wait. */
  async #stallBehindNoreply(writer: SoleWriter): Promise<void> {
    const { cluster, server } = this.#standalone
    const { faults } = this.#driver
    const earlier = (key: string) =>
      [`session:${key}`, key].map((each) => `set ${each} 0 0 3 noreply\r\nold\r\n`).join('')
    for (const stallMs of [100, 2_200]) {
      await writer.checkOrder(server, 'page:', earlier, {
        begin: () => faults.inject('stalled disk', UNTIL_STOP),
        end: () => cluster.pass(stallMs).then(() => faults.stop()),
      })
    }
  }

  /** Items that a change of the lists has made kept survive a power loss right after its reply. */
  async #keepCachedItems(): Promise<void> {
    const { cluster, ask } = this.#standalone
    const length = Math.ceil(cluster.world.between(1, CACHED_ITEMS_MAX))
    const keys = Array.from({ length }, () => `either:cached${this.#count++}`)
    await this.#changeLists(SHORT_LIST)
    await ask(...keys.map((key) => set(key, 'v')))
    await this.#changeLists(LONG_LIST)
    await this.#restart(LONG_LIST)
    const replies = await ask(...keys.map((key) => `md ${key}\r\n`))
    const lostCount = length - replies.split(' ').filter((reply) => reply === 'HD').length
    if (lostCount > 0) fail('a newly kept item is durable', `${lostCount} of ${length} are lost`)
  }

  /** Such a session outlasts a power loss, and a switch to or from a cache on disk. Its logout does too. */
  async #persistSessions(): Promise<void> {
    const { cluster, ask } = this.#standalone
    const restart = async (): Promise<boolean> => {
      const persists = cluster.world.chance(0.7)
      await this.#restart(undefined, persists, persists)
      return persists
    }
    const [staying, leaving] = [`${POSSIBLE}in${this.#count++}`, `${POSSIBLE}out${this.#count++}`]
    await restart()
    await ask(set(staying, 'in'), set(leaving, 'in'), `delete ${leaving}\r\n`)
    const persists = await restart()
    const config = this.#standalone.server.replica?.raft.config
    // Without the setting, which outlasts the option, it is cache that the closed port has outdated.
    const isEmptied = !persists && config && !isPersisting(config) && hasDisposableCache(config)
    const reply = await ask(`mg ${staying} v\r\nmg ${leaving} v\r\n`)
    if (reply !== (isEmptied ? 'EN EN' : 'VA 2 in EN'))
      fail('a possible session survives a restart', reply)
  }

  async #changeLists(keep = this.#standalone.cluster.world.pick(KEEP_LISTS)): Promise<void> {
    const { cluster, server } = this.#standalone
    this.#driver.faults.count('change of the lists')
    await configure(cluster, `eviction keep ${keep.join(' ')}`)
    const { machine, volatileCache } = server.replica ?? {}
    for (const [key] of volatileCache?.machine.items ?? []) {
      if (!machine?.items.isEvictableKey(key)) fail('no kept item is volatile', key)
    }
  }

  /** The proxy or the library then sends its writes again. */
  async #loseReplies(): Promise<void> {
    const { world } = this.#standalone.cluster
    this.#driver.faults.inject('lost replies', UNTIL_STOP)
    await world.runFor(world.between(0, 100))
    if (world.chance(0.5)) await this.#restart()
    this.#driver.faults.stop()
  }

  /** Sessions, evictable items and their expiry need no disk. */
  async #stall(): Promise<void> {
    const { cluster, ask } = this.#standalone
    const key = `page:brief${this.#count++}`
    const check = async (request: string, expected: RegExp) => {
      if (!this.#isVolatile) return
      const reply = await ask(request)
      if (!expected.test(reply))
        fail('a volatile cache needs no disk', JSON.stringify({ request, reply }))
    }
    this.#driver.faults.inject('stalled disk', UNTIL_STOP)
    const stallMs = cluster.world.pick([50, 300, 1_100])
    await check(`session\r\nset ${key} 0 1 1\r\nv\r\n`, /^SESSION .* STORED$/)
    await cluster.pass(stallMs)
    await check(`mg ${key}\r\n`, stallMs > 1_000 ? /^EN$/ : /^HD$/)
    this.#driver.faults.stop()
  }

  /** The server goes on from memory. Once the disk works, it restarts by itself or loses power. */
  async #failDisk(): Promise<void> {
    const { cluster, server, ask } = this.#standalone
    const { world } = cluster
    const { faults } = this.#driver
    const session = `session:failing${this.#count++}`
    const page = `page:failing${this.#count++}`
    const check = async (checker: Invariant, request: string, expected: RegExp) => {
      const reply = await ask(request)
      if (!expected.test(reply)) fail(checker, JSON.stringify({ request, reply }))
    }
    // Only a logged cache can hold old values, and few starts have one.
    if (this.#isVolatile && world.chance(0.6)) await this.#restart(SHORT_LIST, false)
    await ask(set(page, 'old'), set(session, 'in'))
    faults.inject('failed disk', UNTIL_STOP)
    await check('a failed disk stores nothing', set(`${session}b`, 'in'), /^SERVER_ERROR/)
    await ask(set(page, 'new'))
    await cluster.pass(world.pick([50, 700]))
    await check('kept keys outlive the disk', `mg ${session} v\r\n`, /^VA 2 in$/)
    await check(NO_OLD_VALUE, `mg ${page} v\r\n`, this.#isVolatile ? /new$/ : /^SERVER_ERROR/)
    faults.stop()
    if (world.chance(0.3)) await this.#restart()
    else {
      await this.#awaitOwnRestart(server.host.epoch)
      await check(NO_OLD_VALUE, `mg ${page} v\r\n`, /^(EN|SERVER_ERROR)/)
    }
    await check('kept keys outlive the disk', `mg ${session} v\r\n`, /^VA 2 in$/)
  }

  async #awaitOwnRestart(epoch: number): Promise<void> {
    const { cluster, server } = this.#standalone
    const whyNot = () =>
      server.host.epoch > epoch && server.server ? null : 'it has not restarted'
    this.#driver.onExit = (_, { message }) => message.startsWith('the data directory is back')
    await waitUntil(cluster.world, whyNot, {
      timeoutMs: 10_000,
      checker: 'a server returns with its disk',
    })
    this.#driver.onExit = () => false
  }

  async #checkWatch(): Promise<void> {
    const { cluster, ask } = this.#standalone
    const value = `v${this.#count++}`
    await ask(set(WATCHED_KEY, value))
    await waitUntil(cluster.world, () => (this.#watched === value ? null : `it lacks ${value}`), {
      timeoutMs: 10_000,
      checker: 'a watch follows the store',
    })
  }

  async #grow(): Promise<void> {
    const { cluster, server } = this.#standalone
    this.#driver.faults.count('growth')
    await configure(cluster, 'growth on')
    for (const each of cluster.servers) {
      each.overrides = each === server ? { isOnlyAddress: true } : {}
      each.kill(10)
      await cluster.pass(each === server ? 1_500 : 0)
    }
    await cluster.settle()
    server.kill(300)
    await cluster.pass(1_000)
  }
}

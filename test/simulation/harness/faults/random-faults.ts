/** Injects faults drawn from the seed. Lasting faults end after a while, or on `stop`. */

import { EMPTY_CONFIG, voterIds } from '../../../../src/server/raft/config.ts'
import { CRASH_POLICIES } from '../../../support/io/memory-disk.ts'
import {
  type BalancerProcess,
  DATA,
  type Process,
  type ServerProcess,
} from '../clusters/processes.ts'
import type { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import type { FaultContext } from './context.ts'
import { copyDisk } from './copied-disk.ts'
import { blockPeerPort, forgetStreams } from './half-open-network.ts'
import { lapseLease } from './lapsed-lease.ts'
import { loseFiles } from './lost-files.ts'
import { moveKeys } from './move-keys.ts'
import type { Transition } from './raft-transitions.ts'
import { returnUnderLoad } from './return-under-load.ts'
import { scaleDown } from './scale-down.ts'
import { setClocks } from './set-clocks.ts'
import { loadSlowly } from './slow-loading.ts'
import { strandReaders } from './stranded-readers.ts'
import { silenceNames } from './unanswered-names.ts'

/** The additional kinds come from moving-run.ts. */
export type FaultKind =
  | DrawnKind
  | 'flush at a step'
  | 'out of memory'
  | 'recovery'
  | 'join'
  | 'leave'
  | 'replacement'
  | 'new address'
  | 'lost shard'
  | 'greedy clients'
  | 'stalled clients'
  | 'second cluster'
  | 'stranded readers'
  | 'power loss after a fill'
  | 'lapsed lease'
  | 'change of the lists'
  | 'change of when-full'
  | 'crash of a full store'
  | 'restore from images'
  | 'late leader'
  | 'refused batches'
  | 'stalled disk'

type DrawnKind =
  | 'kill'
  | 'clean stop'
  | 'power loss'
  | 'kill all'
  | 'power loss of all'
  | 'pause'
  | 'pause leader'
  | 'kill leader'
  | 'partition'
  | 'isolate'
  | 'hidden leader'
  | 'forsaken leader'
  | 'unheard handover'
  | 'late answers'
  | 'one-way cut'
  | 'loss'
  | 'delay'
  | 'doubling'
  | 'stream break'
  | 'stream stall'
  | 'forgotten streams'
  | 'blocked port'
  | 'sync failure'
  | 'write failure'
  | 'disk full'
  | 'disk taken'
  | 'lost files'
  | 'out of room'
  | 'slow disk'
  | 'bit flip'
  | 'disk swap'
  | 'upgrade'
  | 'clock drift'
  | 'wall clock jump'
  | 'balancer kill'
  | 'balancer pause'
  | 'balancer absent'
  | 'balancer replaced'
  | 'late votes'
  | 'crash at a turn'
  | 'removal'
  | 'read mode'
  | 'copied disk'
  | 'unanswered names'
  | 'return under load'
  | 'scale down'
  | 'set clocks'
  | 'slow loading'
  | 'moved keys'

/** Limit per run, so that these crashes do not crowd out everything else. */
const TURN_CRASHES_MAX = 30
/** Target fault rate; faults are drawn more often while the run is behind it. */
const FAULTS_PER_MS = 16 / 60_000

/** Maximum clock drift in either direction; with leases, it stays within their safety margin. */
const DRIFT_MAX = 0.1
const LEASE_DRIFT_MAX = 0.049
/** Longer than any suspend, which a backward clock jump could otherwise hide. */
const JUMP_MS = [10_000, 3_600_000] as const

/** Compound faults that expose overlong leases. Without leases they would only cause outages. */
const COMPOUND_KINDS: readonly DrawnKind[] = [
  'hidden leader',
  'forsaken leader',
  'unheard handover',
  'late answers',
]
/** In runs with leases, `LEASE_KINDS_RATIO` of the faults are drawn from these. */
const LEASE_KINDS = ['isolate', ...COMPOUND_KINDS, 'pause leader', 'clock drift'] as const
const LEASE_KINDS_RATIO = 0.3

/** How long a requested removal may take. */
const REMOVAL_MS = 6_000

export class Faults {
  readonly counts = new Map<FaultKind, number>()
  /** The servers' disk reserve. */
  readonly #reserveBytes: number
  readonly #world: World
  readonly #network: SimNetwork
  readonly #servers: readonly ServerProcess[]
  readonly #balancers: readonly BalancerProcess[]
  readonly #hostNames: readonly string[]
  readonly #kinds: Readonly<Record<DrawnKind, () => boolean>>
  readonly #meanMs: number
  #removalUntilMs = 0
  /** Fraction of state transitions (see raft-transitions.ts) that are followed by a crash. */
  readonly #turnRatio: number
  /** Whether the run uses lease reads some of the time. */
  readonly #hasLeases: boolean
  /** Whether the run reshards repeatedly. */
  readonly #movesKeys: boolean
  /** Time of the last fault. */
  lastMs = 0
  #isStopped = false

  constructor(
    world: World,
    network: SimNetwork,
    servers: readonly ServerProcess[],
    balancers: readonly BalancerProcess[],
    clientNames: readonly string[],
    hasLeases: boolean,
    reserveBytes: number,
    movesKeys: boolean,
  ) {
    this.#movesKeys = movesKeys
    this.#world = world
    this.#reserveBytes = reserveBytes
    this.#network = network
    this.#servers = servers
    this.#balancers = balancers
    this.#hasLeases = hasLeases
    this.#hostNames = [...servers, ...balancers].map(({ host }) => host.name).concat(clientNames)
    this.#meanMs = world.between(600, 2_500)
    this.#turnRatio = world.chance(0.4) ? 0 : world.between(0.01, 0.2)
    this.#kinds = {
      kill: () => this.#onRunning((server) => server.kill(this.#downMs())),
      'clean stop': () => this.#onRunning((server) => server.stopCleanly(this.#downMs())),
      'power loss': () =>
        this.#onRunning((server) => server.losePower(world.pick(CRASH_POLICIES), this.#downMs())),
      'kill all': () => this.#all((server) => server.kill(this.#downMs())),
      'power loss of all': () =>
        this.#all((server) => server.losePower(world.pick(CRASH_POLICIES), this.#downMs())),
      pause: () => this.#onRunning((server) => this.#pause(server)),
      'pause leader': () => this.#onLeader((server) => this.#pause(server)),
      'kill leader': () => this.#onLeader((server) => server.kill(this.#downMs())),
      partition: () => this.#partition(),
      isolate: () => this.#isolate(),
      'hidden leader': () => this.#hideLeader(),
      'forsaken leader': () => this.#forsakeLeader(),
      'unheard handover': () => this.#transferUnacknowledged(),
      'late answers': () => this.#delayAnswers(),
      'one-way cut': () => this.#oneWayCut(),
      loss: () => this.#weather({ lossRatio: world.between(0.02, 0.4) }, { lossRatio: 0 }),
      delay: () =>
        this.#weather(
          { spikeRatio: world.between(0.05, 0.4), spikeMs: world.between(20, 1_500) },
          { spikeRatio: 0 },
        ),
      doubling: () => this.#weather({ doubleRatio: world.between(0.05, 0.5) }, { doubleRatio: 0 }),
      'stream break': () => this.#onStream((stream) => network.breakStream(stream)),
      'stream stall': () =>
        this.#onStream((stream) => {
          stream.isStalled = true
          this.#later(() => {
            stream.isStalled = false
          })
        }),
      'forgotten streams': () => forgetStreams(this.#context),
      'blocked port': () => blockPeerPort(this.#context),
      'sync failure': () => this.#onRunning(({ host }) => host.disk.fail('datasync')),
      'write failure': () => this.#onRunning(({ host }) => host.disk.fail('write', 1, 'EIO')),
      'disk full': () =>
        this.#onRunning(({ host }) => {
          // Either every write fails, or writes succeed up to a quota.
          if (world.chance(0.5)) host.disk.isFull = true
          else host.disk.quotaBytes = host.disk.usedBytes + world.integer(0, 10_000)
          this.#later(() => {
            host.disk.isFull = false
            host.disk.quotaBytes = Number.POSITIVE_INFINITY
          })
        }),
      'disk taken': () => this.#takeDisks(),
      'lost files': () => this.#loseFiles(),
      'out of room': () => this.#exhaustDiskSpace(),
      'slow disk': () => this.#onAny((server) => this.#slowDisk(server)),
      'bit flip': () => this.#flipBit(),
      'disk swap': () => this.#swapDisk(),
      upgrade: () => this.#onRunning((server) => server.upgrade()),
      'clock drift': () =>
        this.#onAny(({ host }) => {
          const driftMax = hasLeases ? LEASE_DRIFT_MAX : DRIFT_MAX
          const drift = world.chance(0.5) ? world.between(-1, 1) : world.pick([-1, 1])
          host.setClockRate(1 + drift * driftMax)
        }),
      'wall clock jump': () =>
        this.#onAny(({ host }) => {
          host.setWallClock(world.between(...JUMP_MS) * (world.chance(0.5) ? 1 : -1))
        }),
      'balancer kill': () => this.#onBalancer((lb) => lb.kill(this.#downMs())),
      'balancer pause': () => this.#onBalancer((lb) => this.#pause(lb)),
      'balancer absent': () => this.#onBalancer((lb) => lb.kill(world.between(5_000, 20_000))),
      'balancer replaced': () => this.#replaceBalancer(),
      'late votes': () =>
        this.#weather({ voteDelayMs: world.between(10, 1_000) }, { voteDelayMs: 0 }),
      'crash at a turn': () => false, // injected by `atTurn`
      removal: () => this.#remove(),
      'read mode': () => this.#changeReadMode(),
      'copied disk': () => copyDisk(this.#context),
      'unanswered names': () => silenceNames(this.#context),
      'return under load': () => returnUnderLoad(this.#context),
      'scale down': () => scaleDown(this.#context),
      'set clocks': () => setClocks(this.#context),
      'slow loading': () => loadSlowly(this.#context),
      'moved keys': () => this.#movesKeys && moveKeys(this.#context),
    }
  }

  start(): void {
    this.#world.after(this.#world.between(500, 4_000), () => this.#next())
    if (this.#hasLeases) this.#askForLeases()
    if (this.#movesKeys) this.#moveKeys()
  }

  /** Adds a fault for the runs with readers.ts. */
  startStranding(): void {
    this.#world.after(this.#world.between(2_000, 12_000), () => {
      if (this.#isStopped) return
      this.#world.trace('!', () => 'stranded readers')
      if (strandReaders(this.#context)) this.#count('stranded readers')
      this.startStranding()
    })
  }

  /** Adds a fault for the runs in cache mode. It has no effect without leases. */
  startLapsing(beforeRenewal: Parameters<typeof lapseLease>[1]): void {
    this.#world.after(this.#world.between(2_000, 8_000), () => {
      if (this.#isStopped) return
      this.#world.trace('!', () => 'lapsed lease')
      if (lapseLease(this.#context, beforeRenewal)) this.#count('lapsed lease')
      this.startLapsing(beforeRenewal)
    })
  }

  /** Keeps a migration in progress for most of a sharded run. */
  #moveKeys(): void {
    if (this.#isStopped) return
    if (moveKeys(this.#context)) this.#count('moved keys')
    this.#world.after(this.#world.between(200, 5_000), () => this.#moveKeys())
  }

  /** Stops injecting faults and ends those in progress. */
  stop(): void {
    this.#isStopped = true
    this.#network.cuts.clear()
    this.#network.datagramsLostTo.clear()
    this.#network.portFaults.clear()
    this.#network.slowTo.clear()
    this.#network.slowLinks.clear()
    Object.assign(this.#network.weather, {
      lossRatio: 0,
      doubleRatio: 0,
      spikeRatio: 0,
      voteDelayMs: 0,
    })
    for (const stream of this.#network.streams) stream.isStalled = false
    for (const { host } of [...this.#servers, ...this.#balancers]) {
      host.setClockRate(1)
      host.syncDelayMs = host.usualSyncDelayMs
      host.disk.forgetFailures()
      host.disk.isFull = false
      host.disk.isTakenByOthers = false
      host.disk.hasNoInodes = false
      host.disk.quotaBytes = Number.POSITIVE_INFINITY
      host.disk.roomBytes = Number.MAX_SAFE_INTEGER
      if (host.isPaused) host.resume()
    }
    for (const process of [...this.#servers, ...this.#balancers]) process.startAfter(0)
    for (const server of this.#servers) server.upgrade()
  }

  get #context(): FaultContext {
    return {
      world: this.#world,
      network: this.#network,
      servers: this.#servers,
      balancers: this.#balancers,
      isStopped: () => this.#isStopped,
      later: (end, lastsMs) => this.#later(end, lastsMs),
    }
  }

  get count(): number {
    return [...this.counts.values()].reduce((sum, count) => sum + count, 0)
  }

  #next(): void {
    if (this.#isStopped) return
    const all = Object.keys(this.#kinds) as DrawnKind[]
    const kinds = all.filter((kind) => this.#hasLeases || !COMPOUND_KINDS.includes(kind))
    // Occasionally inject two at once.
    for (let left = this.#world.chance(0.2) ? 2 : 1; left > 0; left--) {
      const isOfLeases = this.#hasLeases && this.#world.chance(LEASE_KINDS_RATIO)
      const kind = this.#world.pick(isOfLeases ? LEASE_KINDS : kinds)
      this.#world.trace('!', () => kind)
      if (this.#kinds[kind]()) this.#count(kind)
    }
    const isBehind = this.count < this.#world.nowMs * FAULTS_PER_MS
    const meanMs = isBehind ? this.#meanMs / 4 : this.#meanMs
    this.#world.after(-Math.log(1 - this.#world.random()) * meanMs, () => this.#next())
  }

  #count(kind: FaultKind): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1)
    this.lastMs = this.#world.nowMs
  }

  /** Possibly crashes a server at a state transition, where a crash is most dangerous. */
  atTransition(server: ServerProcess, transition: Transition): void {
    const world = this.#world
    if (this.#isStopped || this.#turnRatio === 0 || !world.chance(this.#turnRatio)) return
    const done = this.counts.get('crash at a turn') ?? 0
    if (done >= TURN_CRASHES_MAX) return
    const { host } = server
    const { epoch } = host
    // Crash at once, during the write, just after the send, or during a slow sync.
    world.after(world.between(0, world.pick([1, 8, 8, 500])), () => {
      if (host.epoch !== epoch || !host.isUp || this.#isStopped) return
      this.#count('crash at a turn')
      world.trace('!', () => `crash at a transition: ${transition}`)
      const downMs = world.chance(0.7) ? world.between(10, 300) : this.#downMs()
      if (world.chance(0.5)) server.kill(downMs)
      else server.losePower(world.pick(CRASH_POLICIES), downMs)
    })
  }

  // ---------------------------------------------------------------- targets

  #onRunning(what: (server: ServerProcess) => void): boolean {
    const running = this.#servers.filter(({ host }) => host.isUp)
    if (running.length === 0) return false
    what(this.#world.pick(running))
    return true
  }

  #onAny(what: (server: ServerProcess) => void): boolean {
    what(this.#world.pick(this.#servers))
    return true
  }

  #onLeader(what: (server: ServerProcess) => void): boolean {
    const leaders = this.#servers.filter(({ replica }) => replica?.raft.role === 'leader')
    const [first] = leaders
    if (first) what(leaders.length === 1 ? first : this.#world.pick(leaders))
    return first !== undefined
  }

  #onBalancer(what: (balancer: BalancerProcess) => void): boolean {
    const running = this.#balancers.filter(({ host }) => host.isUp)
    if (running.length === 0) return false
    what(this.#world.pick(running))
    return true
  }

  #onStream(what: (stream: import('../environment/network.ts').SimStream) => void): boolean {
    const streams = [...this.#network.streams]
    if (streams.length === 0) return false
    what(this.#world.pick(streams))
    return true
  }

  #all(what: (server: ServerProcess) => void): boolean {
    if (this.#world.chance(0.5)) return false // expensive: recovery takes seconds
    for (const server of this.#servers) if (server.host.isUp) what(server)
    return true
  }

  // ---------------------------------------------------------------- faults

  #downMs(): number {
    return this.#world.chance(0.7)
      ? this.#world.between(50, 1_500)
      : this.#world.between(1_500, 8_000)
  }

  #lastingMs(): number {
    return this.#world.chance(0.75)
      ? this.#world.between(100, 2_000)
      : this.#world.between(2_000, 8_000)
  }

  #later(end: () => void, lastsMs = this.#lastingMs()): void {
    this.#world.after(lastsMs, () => {
      if (!this.#isStopped) end()
    })
  }

  /** Pauses the process, or suspends its machine, which also stops the monotonic clock. */
  #pause(process: Process): void {
    const { host } = process
    const { epoch } = host
    if (this.#world.chance(0.4)) host.suspend()
    else host.pause()
    this.#later(() => {
      if (host.epoch === epoch) host.resume()
    })
  }

  #cut(pairs: readonly (readonly [from: string, to: string])[], lastsMs?: number): void {
    const cuts = pairs.map(([from, to]) => `${from}>${to}`)
    for (const cut of cuts) this.#network.cuts.add(cut)
    this.#later(() => {
      for (const cut of cuts) this.#network.cuts.delete(cut)
    }, lastsMs)
  }

  #partition(): boolean {
    const names = this.#world.shuffle(this.#hostNames)
    const size = this.#world.integer(1, names.length - 1)
    const [left, right] = [names.slice(0, size), names.slice(size)]
    // A complete partition, or one that spares some pairs.
    const sparedRatio = this.#world.chance(0.5) ? 0 : this.#world.between(0.1, 0.5)
    const pairs = left.flatMap((a) => right.map((b) => [a, b] as const))
    const cut = pairs.filter(() => !this.#world.chance(sparedRatio))
    this.#cut(
      cut.flatMap(([a, b]): [string, string][] => [
        [a, b],
        [b, a],
      ]),
    )
    return true
  }

  #isolate(): boolean {
    return this.#onLeader((server) => {
      const { host } = server
      if (this.#world.chance(0.3)) this.#slowDisk(server)
      this.#cut(bothWays(host, this.#othersThan(server)))
      // Sometimes reset the connections, as a switch may do for an unreachable host.
      if (this.#world.chance(0.7)) return
      const streams = [...this.#network.streams].filter((stream) => stream.host === host)
      for (const stream of streams) this.#network.breakStream(stream)
    })
  }

  /** Cuts one server off from the leader so that it campaigns; sometimes restarts the voters. */
  #hideLeader(): boolean {
    const world = this.#world
    return this.#onLeader((leader) => {
      const [blind, ...others] = world.shuffle(this.#othersThan(leader))
      if (!blind) return
      this.#cut(bothWays(leader.host, [blind]), world.between(1_500, 4_000))
      if (world.chance(0.5)) return
      for (const other of others) this.#restartSoon(other, world.between(1_200, 3_000))
    })
  }

  /** Cuts the leader off from the load balancers, then from its peers, which also restart. */
  #forsakeLeader(): boolean {
    const world = this.#world
    return this.#onLeader((leader) => {
      const others = this.#othersThan(leader)
      this.#cut(bothWays(leader.host, this.#balancers), 4_000)
      const { epoch } = leader.host
      world.after(world.between(1_000, 2_500), () => {
        if (this.#isStopped || leader.host.epoch !== epoch) return
        this.#cut(bothWays(leader.host, others), 1_500)
        for (const other of others) this.#restartSoon(other, world.between(0, 300))
      })
    })
  }

  /** Starts a leadership transfer, then drops all peer messages to the old leader. */
  #transferUnacknowledged(): boolean {
    const world = this.#world
    return this.#onLeader((leader) => {
      const { host } = leader
      leader.stopCleanly(this.#downMs())
      world.after(world.between(0, 15), () => {
        if (this.#isStopped) return
        const pairs = this.#othersThan(leader).map((other) => [other.host.name, host.name] as const)
        this.#cut(pairs, 1_500)
      })
    })
  }

  /** Delays messages to the leader, then drops messages from it. */
  #delayAnswers(): boolean {
    const world = this.#world
    return this.#onLeader((leader) => {
      const { name } = leader.host
      this.#network.slowTo.set(name, world.between(100, 1_000))
      this.#later(() => this.#network.slowTo.delete(name), 4_000)
      world.after(world.between(500, 2_000), () => {
        if (this.#isStopped) return
        const pairs = this.#othersThan(leader).map((other) => [name, other.host.name] as const)
        this.#cut(pairs, world.between(1_000, 3_000))
      })
    })
  }

  #othersThan(server: ServerProcess): ServerProcess[] {
    return this.#servers.filter((other) => other !== server)
  }

  #restartSoon(server: ServerProcess, afterMs: number): void {
    const { epoch } = server.host
    this.#world.after(afterMs, () => {
      if (this.#isStopped || server.host.epoch !== epoch || !server.host.isUp) return
      server.kill(this.#world.between(10, 200))
    })
  }

  #oneWayCut(): boolean {
    const from = this.#world.pick(this.#servers).host.name
    const others = this.#servers.map(({ host }) => host.name).filter((name) => name !== from)
    const cut = others.filter(() => this.#world.chance(0.6))
    const isOut = this.#world.chance(0.5)
    this.#cut(cut.map((name): [string, string] => (isOut ? [from, name] : [name, from])))
    return cut.length > 0
  }

  #weather(worse: Partial<SimNetwork['weather']>, better: Partial<SimNetwork['weather']>): boolean {
    Object.assign(this.#network.weather, worse)
    this.#later(() => Object.assign(this.#network.weather, better))
    return true
  }

  /** Temporarily fills disks with other data, until part of the servers' reserve is used. */
  #exhaustDiskSpace(): boolean {
    // Small disks have too little free space beyond the reserve.
    if (this.#servers.some(({ host }) => host.disk.diskBytes < Number.POSITIVE_INFINITY))
      return false
    const victims = this.#world.chance(0.3)
      ? this.#servers
      : this.#world.shuffle(this.#servers).slice(0, this.#world.integer(1, 2))
    for (const { host } of victims) {
      host.disk.roomBytes = Math.floor(this.#world.between(0.3, 0.95) * this.#reserveBytes)
      this.#later(() => {
        host.disk.roomBytes = Number.MAX_SAFE_INTEGER
      })
    }
    return true
  }

  /** Another program takes all free space, or all inodes, of one disk or of all. */
  #takeDisks(): boolean {
    const world = this.#world
    const what = world.chance(0.8) ? 'isTakenByOthers' : 'hasNoInodes'
    for (const { host } of world.chance(0.4) ? this.#servers : [world.pick(this.#servers)]) {
      host.disk[what] = true
      this.#later(() => {
        host.disk[what] = false
      })
    }
    return true
  }

  #loseFiles(): boolean {
    const server = this.#losable()
    if (!server?.replica || !this.#world.chance(0.6)) return false
    loseFiles(this.#world, server)
    return true
  }

  #slowDisk({ host }: ServerProcess): void {
    const slowestMs = this.#world.between(50, this.#world.chance(0.7) ? 600 : 3_000)
    host.syncDelayMs = [this.#world.between(5, 50), slowestMs]
    this.#later(() => {
      host.syncDelayMs = host.usualSyncDelayMs
    })
  }

  /**
   * Whether one more voter of a shard may lose its data: the others must form a quorum that has it,
   * even if a voter is being removed. A copied disk needs all other voters to confirm it.
   */
  #mayLoseOne(group: string | null): boolean {
    const servers = this.#servers.filter((each) => each.group === group)
    const configs = servers.map(({ replica }) => replica?.raft.config ?? EMPTY_CONFIG)
    const isComplete = configs.some(({ members }) => members.length >= servers.length)
    const voterCount = Math.min(...configs.map((config) => voterIds(config).length))
    const lostCount = lostCountOf(servers)
    const isShrinking =
      this.#world.nowMs < this.#removalUntilMs || configs.some(({ floor }) => floor < 3)
    const isCalm = servers.every(({ host }) => host.isUp && !host.isPaused)
    const isCopied = servers.some(({ copy }) => copy !== null)
    if (!isComplete || isShrinking || isCopied || (lostCount > 0 && !isCalm)) return false
    return 2 * (lostCount + 1) < voterCount
  }

  /** Picks a server; returns it only if it may safely lose its data. */
  #losable(): ServerProcess | null {
    const sound = this.#servers.filter(({ isCorrupt }) => !isCorrupt)
    const server = sound.length === 0 ? null : this.#world.pick(sound)
    return server && this.#mayLoseOne(server.group) ? server : null
  }

  /** Corrupts a file. In the log, only before the last seal: later, it looks like a torn write. */
  #flipBit(): boolean {
    const server = this.#losable()
    if (!server || !this.#world.chance(0.6)) return false
    const { disk } = server.host
    const files = disk.files().filter((path) => path.startsWith(DATA) && !path.endsWith('/lock'))
    const logs = files.filter((path) => path.endsWith('.log'))
    const path = this.#world.pick(files)
    if (!path || logs.length === 0) return false
    let end = disk.bytes(path).length
    if (path === logs.at(-1)) end = disk.bytes(path).lastIndexOf('\nseal ')
    if (end < 1) return false
    const offset = this.#world.integer(0, end - 1)
    this.#world.trace('!', () => `a bit of ${server.host.name} ${path} at ${offset}`)
    disk.flipBit(path, offset, this.#world.integer(0, 7))
    server.isCorrupt = true
    server.kill(this.#downMs())
    return true
  }

  /** Destroys a server's data; it returns with a new identity. */
  #swapDisk(): boolean {
    const server = this.#losable()
    if (!server || !this.#world.chance(0.6)) return false
    server.swapDisk(this.#downMs())
    return true
  }

  /** Removes a server from the cluster. It rejoins after its restart. */
  #remove(): boolean {
    if (lostCountOf(this.#servers) > 0) {
      return false // a voter is already missing
    }
    const { id } = this.#world.pick(this.#servers)
    this.#removalUntilMs = this.#world.nowMs + REMOVAL_MS
    return this.#onLeader(({ replica }) => {
      if (id !== null) replica?.admin.remove(id)
      this.#world.after(1_000, () => {
        const leader = this.#servers.find((server) => server.replica?.raft.role === 'leader')
        if (id !== null) leader?.replica?.admin.remove(id)
      })
    })
  }

  /** Switches to quorum reads for a while. */
  #changeReadMode(): boolean {
    if (!this.#hasLeases) return false
    this.#later(() => this.#askForLeases())
    return this.#onLeader(({ replica }) => replica?.admin.changeSetting('reads', 'quorum'))
  }

  /** Enables lease reads, retrying until that succeeds. */
  #askForLeases(): void {
    let isDone = this.#isStopped
    this.#onLeader(({ replica }) => {
      isDone ||= replica?.admin.changeSetting('reads', 'lease').isDone ?? false
    })
    if (!isDone) this.#world.after(300, () => this.#askForLeases())
  }

  /** Replaces a load balancer and its disk; the servers register with the new one. */
  #replaceBalancer(): boolean {
    const joined = this.#servers.filter(({ replica }) => (replica?.raft.log.lastIndex ?? 0) > 0)
    if (joined.length < this.#servers.length) return false
    return this.#onBalancer((balancer) => {
      balancer.kill(this.#downMs())
      balancer.forgetDisk()
    })
  }
}

/** Counts a shard's voters whose disks are lost or corrupt. */
function lostCountOf(servers: readonly ServerProcess[]): number {
  const running = new Set(servers.map(({ id }) => id))
  const isGone = (id: string) => !running.has(id)
  const configs = servers.map(({ replica }) => replica?.raft.config ?? EMPTY_CONFIG)
  const goneCount = Math.max(0, ...configs.map((config) => voterIds(config).filter(isGone).length))
  return goneCount + servers.filter(({ isCorrupt }) => isCorrupt).length
}

function bothWays(host: Host, others: readonly Process[]): [from: string, to: string][] {
  return others.flatMap((other): [string, string][] => [
    [host.name, other.host.name],
    [other.host.name, host.name],
  ])
}

/**
 * Three replicas in simulated time on in-memory disks, which can lose power together or one at a
 * time, and a client that tracks which writes must be stored.
 */
import type { Io } from '../../../src/io/io.ts'
import { PROTOCOL } from '../../../src/protocol/cluster/versions.ts'
import { LogStore } from '../../../src/server/log/log-store.ts'
import { RecordWriter } from '../../../src/server/log/record.ts'
import { VoteFile } from '../../../src/server/log/vote-file.ts'
import { type CatchUpRules, DEFAULT_CATCH_UP } from '../../../src/server/members/catching-up.ts'
import type { PeerMessage } from '../../../src/server/peers/peer-messages.ts'
import type { WriteOutcome } from '../../../src/server/peers/peer-outcomes.ts'
import type { Config } from '../../../src/server/raft/types.ts'
import { Replica } from '../../../src/server/replica/replica.ts'
import { ClientState, waiterOf } from '../../../src/server/requests/writes.ts'
import { ManualTimers, settle } from '../io/manual-timers.ts'
import { LOSE, MemoryDisk } from '../io/memory-disk.ts'
import { offlineIo } from '../io/offline-io.ts'
import { seededRandom } from '../random.ts'

export const IDS = ['a', 'b', 'c']
export const CLUSTER = 'cluster-1'
export const DATA = 'data'
export const GROUP = `${DATA}/groups/0`
const STEP_MS = 10
const TIMEOUT_MS = 10_000
const SILENT = { info: () => {}, warn: () => {}, error: () => {} }

export const CONFIG: Config = {
  members: IDS.map((id) => ({ id, voter: true, cip: id, cport: 1, sip: id, sport: 1 })),
  floor: 2,
  protocol: PROTOCOL,
}

export type Disks = ReadonlyMap<string, MemoryDisk>

/** The disks of a newly bootstrapped cluster. */
export async function createDisks(config = CONFIG): Promise<Disks> {
  const disks = new Map<string, MemoryDisk>()
  for (const id of IDS) {
    const disk = new MemoryDisk({ random: seededRandom(1) })
    await disk.makeDirectory(DATA)
    await VoteFile.create(disk, DATA, id)
    const timers = { after: () => ({ cancel: () => {} }), soon: () => {} }
    const at = { directory: `${GROUP}/log`, clusterId: CLUSTER, group: 0 }
    const { log } = await LogStore.open({ disk, timers, ...at })
    const payload = { kind: 'config', config } as const
    log.append([new RecordWriter(CLUSTER).createEntry({ term: 1, index: 1 }, 0, payload)])
    await settle()
    log.commitIndex = 1
    await log.close()
    disks.set(id, disk)
  }
  return disks
}

/** Three machines, from power-on to power loss. */
export class ThreeNodes {
  readonly disks: Map<string, MemoryDisk>
  readonly nodes = new Map<string, Replica>()
  /** Protocol versions of the servers that run another release. */
  readonly protocols = new Map<string, number>()
  /** Messages to this server stay queued at their senders. */
  stuck: string | null = null
  /** The messages queued for `stuck`. */
  readonly unsent: PeerMessage[] = []
  /** Called whenever all work in flight has settled. */
  onStep: () => void = () => {}
  /** The number of the disk mutation, counted across all disks, at which the power fails. */
  readonly cutAt: number
  changeCount = 0
  readonly cut: Promise<void>
  #resolveCut = (): void => {}
  #isCut = false
  #hexCount = 0
  readonly #segmentBytes: number
  /** Rules for followers that are far behind. */
  returning: CatchUpRules = DEFAULT_CATCH_UP
  readonly #timers = new ManualTimers()
  #messages: PeerMessage[] = []

  constructor(disks: Disks, { cutAt = Number.POSITIVE_INFINITY, segmentBytes = 300 } = {}) {
    this.disks = new Map(disks)
    this.cutAt = cutAt
    this.#segmentBytes = segmentBytes
    this.cut = new Promise((resolve) => {
      this.#resolveCut = resolve
    })
    for (const [id, disk] of disks) this.#mount(id, disk)
  }

  get leader(): Replica | undefined {
    return [...this.nodes.values()].find(({ raft }) => raft.role === 'leader')
  }

  node(id: string): Replica {
    const node = this.nodes.get(id)
    if (!node) throw new Error(`${id} is down`)
    return node
  }

  async start(id: string): Promise<void> {
    const disk = this.disks.get(id) as MemoryDisk
    const node = await Replica.open(
      {
        io: this.#ioOf(id, disk),
        logger: SILENT,
        directory: DATA,
        group: 0,
        clusterId: CLUSTER,
        self: { id, cip: id, cport: 1, sip: id, sport: 1 },
        requestTimeoutMs: TIMEOUT_MS,
        segmentBytes: this.#segmentBytes,
        snapshotChunkBytes: 200,
        returning: this.returning,
        protocol: this.#protocolOf(id),
        protocolOf: (other) => this.#protocolOf(other),
        send: (message) => {
          if (!this.nodes.has(message.to)) return false
          return (message.to === this.stuck ? this.unsent : this.#messages).push(message) > 0
        },
        isDrained: () => !this.unsent.some(({ from }) => from === id),
        onChange: () => {},
        onRelease: () => {},
        onLeave: () => {},
        onFailure: (error) => {
          throw error
        },
      },
      null,
    )
    this.nodes.set(id, node)
    node.start()
  }

  /** Starts every server, and waits for a leader. @param candidate Campaigns at once, and must win. */
  async startAll(candidate?: string): Promise<void> {
    for (const id of IDS) await this.start(id)
    if (candidate) this.node(candidate).admin.campaign()
    await this.until(() => (candidate ? this.node(candidate) : this.leader)?.raft.role === 'leader')
  }

  async stop(id: string): Promise<void> {
    const stopped = this.node(id).stop()
    await this.until(() => stopped)
    this.#lose(id)
  }

  /** Cuts one machine's power. By default it loses all unsynced data. */
  kill(id: string, policy = LOSE): void {
    const disk = this.disks.get(id) as MemoryDisk
    this.#lose(id)
    this.#mount(id, disk.crash(policy))
  }

  async advance(ms: number): Promise<void> {
    const untilMs = this.#timers.nowMs + ms
    for (;;) {
      await settle()
      if (this.#isCut) await new Promise<never>(() => {})
      this.onStep()
      if (this.#messages.length > 0) {
        for (const message of this.#messages.splice(0)) this.nodes.get(message.to)?.receive(message)
        continue
      }
      if (!this.#timers.fireNext(untilMs)) return
    }
  }

  /** Advances time until the condition holds or its promise resolves. */
  async until(condition: (() => boolean) | (() => Promise<void>)): Promise<void> {
    let isMet = false
    for (let waitedMs = 0; ; waitedMs += STEP_MS) {
      const result = condition()
      if (typeof result === 'boolean') isMet = result
      else void result.then(() => (isMet = true))
      await this.advance(0)
      if (isMet) return
      if (waitedMs > TIMEOUT_MS) throw new Error(`timed out waiting for ${condition}`)
      await this.advance(STEP_MS)
    }
  }

  #protocolOf(id: string): number {
    return this.protocols.get(id) ?? PROTOCOL
  }

  #mount(id: string, disk: MemoryDisk): void {
    this.disks.set(id, disk)
    disk.onMutation = () => this.#count(disk)
  }

  #lose(id: string): void {
    this.nodes.delete(id)
    for (const node of this.nodes.values()) node.incomingClosed(id)
  }

  #count(disk: MemoryDisk): void {
    if (++this.changeCount !== this.cutAt) return
    // This mutation starts but never completes, and every other disk halts.
    disk.haltAt = disk.mutationCount + 1
    for (const other of this.disks.values()) if (other !== disk) other.halt()
    this.#isCut = true
    this.#resolveCut()
  }

  #ioOf(id: string, disk: MemoryDisk): Io {
    const float = seededRandom(IDS.indexOf(id))
    // A counter, because this value distinguishes snapshots of equal size.
    const hex = (byteCount: number) => (++this.#hexCount).toString(16).padStart(2 * byteCount, '0')
    // A power loss replaces the disk, and ends the timers of the process that used it.
    const after = (delayMs: number, fn: () => void) =>
      this.#timers.after(delayMs, () => this.disks.get(id) === disk && fn())
    return {
      ...offlineIo(disk),
      clock: this.#timers.clock,
      random: { float, hex },
      timers: { after, soon: (fn) => void after(0, fn) },
    }
  }
}

/** Submits a write to this server and returns its outcome. */
export async function write(world: ThreeNodes, id: string, command: string): Promise<WriteOutcome> {
  const outcomes: WriteOutcome[] = []
  const done = (outcome: WriteOutcome) => void outcomes.push(outcome)
  world.node(id).write(Buffer.from(command), waiterOf(new ClientState(), done))
  await world.until(() => outcomes.length > 0)
  return outcomes[0] as WriteOutcome
}

/** A client that writes in order and counts the acknowledgements. */
export class CheckingClient {
  issuedCount = 0
  ackedCount = 0
  readonly #lane = new ClientState()

  /** Writes `count` at once. */
  async write(world: ThreeNodes, id: string, count: number): Promise<void> {
    for (let at = 0; at < count; at++) {
      this.issuedCount++
      const done = ({ kind }: WriteOutcome) => {
        if (kind === 'applied') this.ackedCount++
      }
      world.node(id).write(commandOf(this.issuedCount), waiterOf(this.#lane, done))
    }
    await world.until(() => this.ackedCount === this.issuedCount)
  }
}

function keyOf(nth: number): string {
  return `key${nth % 3}`
}

function textOf(nth: number): string {
  return `${nth}:`.padEnd(40 + 7 * (nth % 5), 'v')
}

/** The third of every five deletes. */
function commandOf(nth: number): Buffer {
  const value = textOf(nth)
  return Buffer.from(
    nth % 5 === 3
      ? `delete ${keyOf(nth)}\r\n`
      : `set ${keyOf(nth)} 0 0 ${value.length}\r\n${value}\r\n`,
  )
}

/** What is stored after the first `count` writes. */
export function itemsAfter(count: number): string {
  const items = new Map<string, string>()
  for (let nth = 1; nth <= count; nth++) {
    if (nth % 5 === 3) items.delete(keyOf(nth))
    else items.set(keyOf(nth), textOf(nth))
  }
  return JSON.stringify([...items].sort())
}

export function itemsOf({ machine }: Replica): string {
  return JSON.stringify([...machine.items].map(([key, { value }]) => [key, `${value}`]).sort())
}

/**
 * One machine, stepped by the test. `Machine` is an `Io` with a manual clock, an in-memory disk
 * that can block changes by path and tracks open files, and datagrams from a load balancer.
 * `Member` is a replica on that machine; the test plays its peers.
 */
import type { DiskFile, Io, OpenOptions } from '../../../src/io/io.ts'
import type { ToServer } from '../../../src/protocol/cluster/balancer.ts'
import { PROTOCOL } from '../../../src/protocol/cluster/versions.ts'
import type { Limits } from '../../../src/server/limits/capacity-rules.ts'
import { type LogEntry, RecordWriter } from '../../../src/server/log/record.ts'
import { VoteFile } from '../../../src/server/log/vote-file.ts'
import type { PeerMessage } from '../../../src/server/peers/peer-messages.ts'
import type { WriteOutcome } from '../../../src/server/peers/peer-outcomes.ts'
import type { EntryId, Payload } from '../../../src/server/raft/types.ts'
import { createLog } from '../../../src/server/replica/open.ts'
import { Replica } from '../../../src/server/replica/replica.ts'
import { type ClientState, waiterOf } from '../../../src/server/requests/writes.ts'
import { Server } from '../../../src/server/server.ts'
import { restore } from '../../../src/server/snapshots/restore.ts'
import { ManualTimers, settle } from '../io/manual-timers.ts'
import { MemoryDisk, type Mutation, type MutationKind } from '../io/memory-disk.ts'
import { seededRandom } from '../random.ts'

export const CLUSTER = 'cluster-1'
export const DATA = 'data'
export const LOG = `${DATA}/groups/0/log`
export const VOTE = `${DATA}/vote`
/** ID of the member under test. */
export const SELF = 'me'
const BALANCER = { host: 'balancer', port: 5001 }
export const REQUEST_TIMEOUT_MS = 2_000
const SILENT = { info: () => {}, warn: () => {}, error: () => {} }

/** Loads the data directory as a starting server does. */
export function loadData(io: Io, clusterId: string) {
  return restore({ io, logger: SILENT, directory: DATA, group: 0, clusterId })
}

/** Records files that are opened twice in the same mode without being closed. */
class WatchedDisk extends MemoryDisk {
  readonly openedTwice: string[] = []
  readonly #open = new Set<string>()

  override async open(path: string, options: OpenOptions): Promise<DiskFile> {
    // A temporary file is renamed while it is open.
    const name = `${path.replace(/\.tmp$/, '')}${options.isDurable ? ', durably' : ''}`
    if (this.#open.has(name)) this.openedTwice.push(name)
    this.#open.add(name)
    const file = await super.open(path, options)
    const close = async () => {
      await file.close()
      this.#open.delete(name)
    }
    return { ...file, close }
  }
}

interface Hold {
  readonly kind: MutationKind
  readonly path: string
  readonly released: Promise<void>
}

export class Machine {
  readonly disk = new WatchedDisk({ latency: (mutation) => this.#released(mutation) })
  readonly io: Io
  readonly failures: Error[] = []
  readonly #timers = new ManualTimers()
  #holds: Hold[] = []
  #onDatagram: (bytes: Buffer) => void = () => {}

  constructor() {
    const random = seededRandom(1)
    this.io = {
      clock: this.#timers.clock,
      random: { float: random, hex: (byteCount) => '5e'.repeat(byteCount) },
      timers: this.#timers,
      disk: this.disk,
      network: {
        bindDatagrams: async (_, onDatagram) => {
          this.#onDatagram = (bytes) => onDatagram(bytes, BALANCER)
          return { send: () => {}, close: async () => {} }
        },
        listen: async () => ({ close: async () => {} }),
        listenAtFile: () => Promise.reject() as never,
        connect: () => {
          throw new Error('this machine has no peers to connect to')
        },
      },
      process: { pid: 1, boot: 'b', machine: 'm', cpuMs: () => ({ user: 0, system: 0 }) },
    }
  }

  /** Advances the clock. With 0, runs everything that is neither held nor waiting for a timer. */
  async advance(ms = 0): Promise<void> {
    const untilMs = this.#timers.nowMs + ms
    await settle()
    while (this.#timers.fireNext(untilMs)) await settle()
  }

  /** Blocks changes of this kind under `path` until the returned function is called. */
  hold(kind: MutationKind, path: string): () => void {
    let release = () => {}
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    const hold = { kind, path, released }
    this.#holds.push(hold)
    return () => {
      this.#holds = this.#holds.filter((other) => other !== hold)
      release()
    }
  }

  startServer(): Promise<Server> {
    return Server.start({
      io: this.io,
      logger: SILENT,
      directory: DATA,
      client: { host: SELF, port: 7001 },
      peer: { host: SELF, port: 6001 },
      advertiseCip: SELF,
      advertiseSip: SELF,
      balancers: [BALANCER],
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      onLeave: () => {},
      onFailure: (error) => void this.failures.push(error),
    })
  }

  /** A datagram reaches the server, from its load balancer or from a peer. */
  receive(message: ToServer | (PeerMessage & { cluster: string; group: number })): void {
    this.#onDatagram(Buffer.from(JSON.stringify(message)))
  }

  async #released({ kind, path }: Mutation): Promise<void> {
    const holds = this.#holds.filter((hold) => hold.kind === kind && path.startsWith(hold.path))
    await Promise.all(holds.map(({ released }) => released))
  }
}

/** A replica and its messages to and from the peers that the test plays. */
export class Member {
  readonly machine: Machine
  readonly replica: Replica
  readonly #sent: PeerMessage[]
  readonly #writer = new RecordWriter(CLUSTER)

  private constructor(machine: Machine, replica: Replica, sent: PeerMessage[]) {
    this.machine = machine
    this.replica = replica
    this.#sent = sent
  }

  /** Starts a replica with an empty log. */
  static async start(
    machine = new Machine(),
    limits?: Limits,
    onAnswered = (): void => {},
  ): Promise<Member> {
    const { io } = machine
    const sent: PeerMessage[] = []
    await io.disk.makeDirectory(DATA)
    await VoteFile.create(io.disk, DATA, SELF)
    await createLog(io, DATA, 0, CLUSTER)
    const replica = await Replica.open(
      {
        io,
        logger: SILENT,
        directory: DATA,
        group: 0,
        clusterId: CLUSTER,
        self: { id: SELF, cip: SELF, cport: 7001, sip: SELF, sport: 6001 },
        requestTimeoutMs: REQUEST_TIMEOUT_MS,
        ...(limits ? { limits } : {}),
        send: (message) => sent.push(message) > 0,
        onAnswered,
        onChange: () => {},
        onRelease: () => {},
        onLeave: () => {},
        onFailure: (error) => void machine.failures.push(error),
      },
      null,
    )
    replica.start()
    return new Member(machine, replica, sent)
  }

  /** The messages of this type sent since the last call. */
  sent<T extends PeerMessage['type']>(type: T): Extract<PeerMessage, { type: T }>[] {
    const isAsked = (message: PeerMessage): message is Extract<PeerMessage, { type: T }> =>
      message.type === type
    const found = this.#sent.filter(isAsked)
    this.#sent.splice(0, this.#sent.length, ...this.#sent.filter((message) => !isAsked(message)))
    return found
  }

  /** The writes in its log, in order. */
  proposed(): string[] {
    const { log } = this.replica.raft
    const bodies = log.slice(1, log.lastIndex, Number.POSITIVE_INFINITY).map(({ body }) => body)
    return bodies.flatMap((body) =>
      [...body.toString().matchAll(/^set (\S+)/gm)].map(([, name]) => `${name}`),
    )
  }

  /** @param outcomes Receives the outcome. */
  write(lane: ClientState, name: string, outcomes: WriteOutcome[] = []): void {
    const done = (outcome: WriteOutcome) => void outcomes.push(outcome)
    this.replica.write(commandOf(name), waiterOf(lane, done))
  }

  /** Submits consecutive sets. @returns whether they were accepted as one batch. */
  writeSets(lane: ClientState, names: readonly string[], outcomes: WriteOutcome[] = []): boolean {
    const commands = Buffer.concat(names.map(commandOf))
    const done = (outcome: WriteOutcome) => void outcomes.push(outcome)
    return this.replica.writeSets(commands, waiterOf(lane, done, names.length))
  }

  async hearLeader(from: string, term: number): Promise<void> {
    this.replica.receive({ type: 'heartbeat', from, to: SELF, term, commitIndex: 0, round: 0 })
    await this.machine.advance()
  }

  async hearForward(from: string, term: number, ...names: string[]): Promise<void> {
    const requests = names.map((name, id) => ({ id, command: commandOf(name) }))
    this.replica.receive({ type: 'forward', from, to: SELF, term, requests })
    await this.machine.advance()
  }

  async hearAppend(
    from: string,
    term: number,
    prev: EntryId,
    entries: LogEntry[],
    commitIndex = 0,
  ): Promise<void> {
    this.replica.receive({ type: 'append', from, to: SELF, term, prev, commitIndex, entries })
    await this.machine.advance()
  }

  entry(term: number, index: number, payload: Payload = { kind: 'noop' }): LogEntry {
    return this.#writer.createEntry({ term, index }, 0, payload)
  }

  /** Appends a first entry that configures three voters: `me`, `b` and `c`. */
  async joinVoters(leader: string, term: number, protocol = PROTOCOL): Promise<void> {
    const members = [SELF, 'b', 'c'].map((id) => {
      return { id, voter: true, cip: id, cport: 7001, sip: id, sport: 6001 }
    })
    const config = { members, floor: 2, protocol }
    const first = this.entry(term, 1, { kind: 'config', config })
    await this.hearAppend(leader, term, { term: 0, index: 0 }, [first])
  }

  /** Wins the election for `term`, which must be the next term, with the vote of `voter`. */
  async becomeLeader(term: number, voter: string): Promise<void> {
    const answer = { from: voter, to: SELF, term, granted: true }
    this.replica.admin.campaign()
    this.replica.receive({ type: 'preVoteResp', ...answer })
    await this.machine.advance()
    this.replica.receive({ type: 'voteResp', ...answer, wallMs: 0 })
    await this.machine.advance()
    if (this.replica.raft.role !== 'leader') throw new Error(`${SELF} was not elected`)
  }
}

function commandOf(name: string): Buffer {
  return Buffer.from(`set ${name} 0 0 1\r\nx\r\n`)
}

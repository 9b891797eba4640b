/**
 * The loop of one Raft group: it writes to disk, sends and applies what the Raft core decides.
 *
 * Input: requests of this server's clients, messages of other servers, and news from the load
 * balancer. Output: messages, and the outcome of each request.
 *
 * A write ends as `applied`, once it is durable on a majority and applied by the server that
 * proposed it; as `notStored` if it never will be; or as `unknown` if the request timed out or the
 * leader was lost.
 *
 * A read first calls `barrier`, which calls back when everything that was committed before can be
 * read here (ReadIndex, or the leader's lease). Under a lease `canReadNow` answers the same at once,
 * for a read that follows immediately.
 */
import type { Durations } from '../../io/durations.ts'
import type { Address, Io, Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { Division, Registration, Report } from '../../protocol/cluster/balancer.ts'
import { foundedState, hasHash, type Plan, takesHash } from '../../protocol/cluster/shard-map.ts'
import type { ClusterStatus, ReadMode, ServerAddress } from '../../protocol/cluster/status.ts'
import { PROTOCOL, SINCE } from '../../protocol/cluster/versions.ts'
import { hasAbsoluteTime } from '../../protocol/commands/absolute-times.ts'
import { hashOfCommand } from '../../protocol/commands/command-shard.ts'
import { isCanonical, protocolFor } from '../../protocol/commands/commands.ts'
import { MOVED } from '../../protocol/commands/migration-lines.ts'
import {
  isOnceAt,
  isOpen,
  isVoid,
  type Run,
  readOnce,
  runLine,
  VOID,
} from '../../protocol/commands/session-lines.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import {
  DEFAULT_LIMITS,
  DEFAULT_SLOWNESS,
  type Limits,
  type SlownessRules,
} from '../limits/capacity-rules.ts'
import { type DiskFacts, DiskWatch } from '../limits/disk-watch.ts'
import { ReserveFile } from '../limits/reserve-file.ts'
import { type ClockReading, logTimeAt, readClock, readingOf } from '../log/clock-file.ts'
import { groupDirectory } from '../log/group-directory.ts'
import { LogMemory, PIECE_BYTES } from '../log/log-memory.ts'
import { LogStore, SEGMENT_BYTES } from '../log/log-store.ts'
import { keepEntry, type LogEntry, RecordWriter } from '../log/record.ts'
import { LogDamagedError } from '../log/stored-entries.ts'
import { VoteFile } from '../log/vote-file.ts'
import { CatchingUp, type ReturningRules } from '../members/catching-up.ts'
import { clusterStatus } from '../members/cluster-status.ts'
import { DiskConditions } from '../members/disk-conditions.ts'
import { GroupClocks } from '../members/group-clocks.ts'
import { Reigns } from '../members/leader-history.ts'
import { LogDistance } from '../members/log-distance.ts'
import { Members } from '../members/members.ts'
import { DEFAULT_RULES, type MembershipRules } from '../members/membership.ts'
import { type Changed, Settings } from '../members/settings.ts'
import { VoteTransfer } from '../members/vote-transfer.ts'
import type { Founding } from '../peers/balancer-link.ts'
import type { PeerMessage, Release, WriteOutcome } from '../peers/peer-messages.ts'
import {
  lackOutcome,
  MOVED_OUTCOME,
  WHY_OLDER,
  WHY_UNAWARE,
  WHY_UNSURE,
  whyNotLeader,
  whyNotOpen,
} from '../peers/refusals.ts'
import { configProtocol, mayGroup } from '../raft/config.ts'
import { DEFAULT_TIMING, Raft, type RaftTiming, type Refusal } from '../raft/raft.ts'
import type { RaftLogState } from '../raft/raft-log.ts'
import type {
  Config,
  EntryId,
  HardState,
  LogRead,
  Message,
  Role,
  ServerId,
  Snapshot,
} from '../raft/types.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import { Batching } from '../requests/batching.ts'
import { Tally } from '../requests/metrics.ts'
import { ProposalLimits } from '../requests/proposal-limits.ts'
import { type Reader, Reads } from '../requests/reads.ts'
import { type ProposedRun, type Waiter, Writes } from '../requests/writes.ts'
import { KeystoreFiles } from '../snapshots/keystore-files.ts'
import { adoptSnapshot, type Restored, restore } from '../snapshots/restore.ts'
import { SCRUB_INTERVAL_MS, Scrubber } from '../snapshots/scrub.ts'
import { SNAPSHOT_PIECE_BYTES } from '../snapshots/snapshot-chunks.ts'
import { SnapshotExchange } from '../snapshots/snapshot-exchange.ts'

/** How often a leader checks whether the members should change. */
const MEMBERSHIP_MS = 100
/** How often the leader appends the time while items can expire. */
const TIME_ENTRY_MS = 1_000
/** How often log time is compared with the wall clocks. */
const CLOCKS_MS = 250
/** How often a leader tells its followers what they need to know. */
const TELL_MS = 1_000

export interface NodeOptions {
  readonly io: Io
  readonly logger: Logger
  /** The server's data directory; the group's files are in `groups/<group>`. */
  readonly directory: string
  readonly group: number
  readonly clusterId: string
  readonly self: ServerAddress
  readonly requestTimeoutMs: number
  readonly timing?: RaftTiming
  readonly membership?: MembershipRules
  /** The size at which a segment of the log ends. Keystore files are not written more often than that. */
  readonly segmentBytes?: number
  readonly snapshotPieceBytes?: number
  readonly scrubIntervalMs?: number
  readonly limits?: Limits
  readonly slowness?: SlownessRules
  readonly returning?: ReturningRules
  /** The version of the protocol between servers; tests set an older one. */
  readonly protocol?: number
  /** Returns the version that a peer speaks, or null if it has not said so. */
  readonly protocolOf?: (id: ServerId) => number | null
  /**
   * Called when the data was read, before the group starts. It may wait until other servers have
   * confirmed that the data is no copy, and returns what to go on with.
   */
  readonly onFound?: (found: Beginning) => Promise<Beginning>
  /** Returns the number of the stream that takes the message, or null if it certainly is not sent. */
  readonly send: (message: PeerMessage) => number | null
  /** Called when somebody removed this server from the cluster. */
  readonly onLeave: () => void
  /** Called when a server is on its way to another shard. */
  readonly onRelease: (message: Release) => void
  /** Called when the role, the leader or the members have changed. */
  readonly onChange: () => void
  /** Writes all messages to the network that were sent since the last call. */
  readonly flush?: () => void
  /** Returns whether all messages have left, so that the memory they were read from can be used again. */
  readonly hasAllLeft?: () => boolean
  /** Called after each request that is answered; more may follow in this turn. */
  readonly onAnswered?: () => void
  /** Called at the end of a turn, when nothing more can be answered for now. */
  readonly onSettled?: () => void
  /** Called when the disk has failed: nothing may be acknowledged after that. */
  readonly onFailure: (error: Error) => void
}

/** The vote and the log that a group starts with. */
export interface Beginning {
  readonly hardState: HardState
  readonly raftLog: RaftLogState<LogEntry>
}

/** Requests of this server's clients for other groups. */
export interface Companion {
  /** Whether some would leave if they did not wait for more. */
  readonly isAnyWaiting: boolean
  send(nowMs: number): void
  /** A request came to this group whose key is another one's by now; see `WritesOptions.onMoved`. */
  moved(command: Buffer, waiter: Waiter, number: number): void
}

/** What `onChange` reported last. */
interface Announced {
  readonly appliedConfig: Config
  readonly role: Role
  readonly term: number
  readonly leaderId: ServerId | null
  readonly configIndex: number
}

export class Node {
  readonly raft: Raft<LogEntry>
  #machine: StateMachine
  readonly #options: NodeOptions
  readonly #io: Io
  readonly #groupDirectory: string
  readonly #store: LogStore
  readonly #disk: DiskWatch
  readonly #voteFile: VoteFile
  #isPumping = false
  #isPumpDue = false
  #pumping: Promise<void> = Promise.resolve()
  /** Whether input arrived while the loop waited for the disk. */
  #isPumpMissed = false
  #isStopped = false
  #timer: Timer | null = null
  #timerAtMs = Number.POSITIVE_INFINITY

  /** Its requests leave together with those for this group. */
  companion: Companion | null = null
  /** What became of this server's clients' requests. */
  readonly tally = new Tally()
  readonly reigns = new Reigns()
  readonly #writes: Writes
  readonly #reads: Reads
  readonly #batching: Batching
  readonly #settings: Settings
  readonly #conditions: DiskConditions
  readonly #members: Members
  readonly #voteTransfer: VoteTransfer
  readonly #keystore: KeystoreFiles
  #membershipAtMs = 0
  #timeEntryAtMs = 0
  readonly #clocks: GroupClocks
  #clocksAtMs = 0
  #tellAtMs = 0
  /** The index of the last entry that was given to the log, and the highest index that ever was. */
  #writtenIndex: number
  #highestIndex: number
  readonly #logMemory: LogMemory
  readonly #limits: ProposalLimits
  #announced: Announced | null = null
  #leaderCount = 0
  /** The term of the last of them. */
  #ledTerm = 0
  #onDeposed = (): void => {}
  readonly #snapshots: SnapshotExchange
  readonly #catchingUp: CatchingUp
  readonly #logDistance = new LogDistance()
  readonly #scrubber: Scrubber

  private constructor(
    options: NodeOptions,
    restored: Restored,
    disk: DiskWatch,
    voteFile: VoteFile,
    hardState: HardState,
    clock: ClockReading | null,
  ) {
    const { io, logger, clusterId, self, timing, send } = options
    const { machine, store, raftLog } = restored
    this.#options = options
    this.#io = io
    const firstId = Math.floor(io.random.float() * 2 ** 52)
    this.#groupDirectory = directoryOf(options)
    this.#store = store
    this.#disk = disk
    this.#voteFile = voteFile
    this.#machine = machine
    const { segmentBytes = SEGMENT_BYTES } = options
    // Tests have short segments: smaller pieces let them see memory being used again.
    this.#logMemory = new LogMemory(Math.min(PIECE_BYTES, 16 * segmentBytes))
    const writer = new RecordWriter(clusterId, this.#logMemory)
    this.raft = new Raft<LogEntry>({
      id: self.id,
      hardState,
      log: raftLog,
      nowMs: io.clock.monotonicMs(),
      wallMs: io.clock.wallMs(),
      passedMs: io.clock.passedMs(),
      logTimeMs: logTimeAt(clock, readingOf(io)),
      random: () => io.random.float(),
      createEntry: writer.createEntry,
      extendEntry: (entry, command, count) =>
        mayGroup(this.raft.config) && writer.extendEntry(entry, command, count),
      closeEntry: writer.closeEntry,
      explain: (what) => logger.debug?.({}, what),
      ...(timing ? { timing } : {}),
    })
    const { raft } = this
    this.#clocks = new GroupClocks(io, options.directory, clock, raft)
    this.#batching = new Batching({
      timers: io.timers,
      nowMs: () => this.#nowMs,
      wake: () => this.#wake(),
    })
    this.#writes = new Writes({
      raft,
      firstId,
      clock: io.clock,
      tally: this.tally,
      requestTimeoutMs: options.requestTimeoutMs,
      propose: (command, epoch) => this.#propose(command, epoch),
      epoch: () => this.machine.config.shard?.moves?.epoch ?? 0,
      onMoved: (command, waiter, number) => {
        if (this.companion) this.companion.moved(command, waiter, number)
        else waiter.done(MOVED_OUTCOME) // this server is stopping
      },
      appliedRun: (session) => this.machine.sessions.runOf(session),
      proposeRun: (run, commands, epoch) => this.#proposeRun(run, commands, epoch),
      send,
      onFinished: (pace) => this.#batching.clientAnswered(pace),
      onAnswered: () => options.onAnswered?.(),
      onResult: () => this.#wake(),
    })
    this.#reads = new Reads({
      firstId,
      ask: (id) => raft.readIndex(id),
      onServed: ({ pace }) => {
        this.#batching.clientAnswered(pace)
        options.onAnswered?.()
      },
    })
    this.#catchingUp = new CatchingUp(options.returning)
    this.#writtenIndex = this.raft.log.lastIndex
    this.#highestIndex = this.#writtenIndex
    this.#settings = new Settings(raft, logger)
    this.#conditions = new DiskConditions({
      raft,
      disk,
      logger,
      clock: io.clock,
      slowness: options.slowness ?? DEFAULT_SLOWNESS,
      send,
      onHandOver: () => this.#wake(),
    })
    const { protocol = PROTOCOL, protocolOf = () => protocol } = options
    const { electionTimeoutMs } = timing ?? DEFAULT_TIMING
    this.#members = new Members({
      raft,
      logger,
      clock: io.clock,
      rules: options.membership ?? DEFAULT_RULES,
      conditions: this.#conditions,
      bytesBehind: (index) => this.#logDistance.behind(index),
      protocol,
      protocolOf,
      electionTimeoutMs,
    })
    this.#voteTransfer = new VoteTransfer({
      io,
      logger,
      raft,
      members: this.#members,
      electionTimeoutMs,
      send,
      deliver: (message) => this.receive(message),
    })
    this.#keystore = new KeystoreFiles(
      {
        io,
        logger,
        raft,
        store,
        disk,
        clusterId,
        group: options.group,
        segmentBytes,
        directory: this.#groupDirectory,
        machine: () => this.machine,
        aheadMs: () => this.#clocks.aheadMs,
        keptFromIndex: () => this.#catchingUp.keptFromIndex,
        whyNot: () => {
          if (this.#isStopped) return 'this server is stopping'
          return this.#snapshots.received && 'a snapshot is being installed here: ask again'
        },
        isStopped: () => this.#isStopped,
        onFailure: (error) => this.#fail(asError(error)),
      },
      restored,
    )
    disk.onChange = () => this.#roomChanged()
    store.onStable = (id) => {
      this.raft.stable(id)
      this.#wake()
    }
    store.onFailure = (error) => this.#fail(error)
    store.withRoom = (write) => disk.withRoom(write)
    store.hasRoomAhead = () => disk.room === 'enough'
    voteFile.withRoom = store.withRoom
    this.#limits = new ProposalLimits({
      limits: options.limits ?? DEFAULT_LIMITS,
      raft,
      disk,
      conditions: this.#conditions,
      machine: () => this.machine,
      proposedCount: () => this.#writes.proposedCount,
    })
    this.#snapshots = new SnapshotExchange({
      io,
      logger,
      raft,
      disk,
      clusterId,
      keystore: this.#keystore,
      items: () => this.machine.items,
      directory: this.#groupDirectory,
      pieceBytes: options.snapshotPieceBytes ?? SNAPSHOT_PIECE_BYTES,
      send: (message) => void send(message),
      isUrgent: () => this.#catchingUp.isUrgent,
      isStopped: () => this.#isStopped,
      onDamaged: () => void this.#repair('the keystore file that a peer was to have is damaged'),
      onFailure: (error) => this.#fail(asError(error)),
      wake: () => this.#wake(),
    })
    this.#scrubber = new Scrubber({
      timers: io.timers,
      disk: io.disk,
      store,
      path: this.#keystore.path,
      intervalMs: options.scrubIntervalMs ?? SCRUB_INTERVAL_MS,
      onDamage: (what) => void this.#repair(what),
      onFailure: (error) => this.#fail(asError(error)),
    })
  }

  /**
   * Creates an empty log, durably. What stands there is of an attempt to join, maybe another group,
   * that was cut off before it counted; or of a shard that this server has left.
   */
  static async createLog(io: Io, directory: string, group: number, clusterId: string) {
    const groupAt = groupDirectory(directory, group, clusterId)
    const at = `${groupAt}/log`
    const { disk, timers } = io
    for (const name of await disk.list(at)) await disk.remove(`${at}/${name}`)
    const others = (await disk.list(groupAt)).filter((name) => name !== 'log')
    for (const name of others) await disk.remove(`${groupAt}/${name}`)
    if (others.length > 0) await disk.syncDirectory(groupAt)
    const { log } = await LogStore.open({ disk, timers, directory: at, clusterId, group })
    await log.close()
  }

  /**
   * Reads the group's files and applies the entries that are known to be committed.
   * @param founding How an empty log begins, as that of a new group with this server alone; null if
   * it does not.
   */
  static async open(options: NodeOptions, founding: Founding | null): Promise<Node> {
    const { io, logger, directory, self } = options
    // The start may need the space that this file keeps.
    await new ReserveFile(io.disk, directory, 0).giveUp()
    if (!(await LogStore.exists(io.disk, `${directoryOf(options)}/log`))) {
      throw new Error(
        `${directoryOf(options)}/log is missing, though ${directory} is a member's: restore it, or move ${directory} away and start again as a new server`,
      )
    }
    const { file: voteFile, hardState } = await VoteFile.open(io.disk, directory, self.id)
    const open = () => restore(options)
    let restored = await open()
    if (founding && restored.summary.lastIndex === 0 && !restored.summary.damage) {
      await bootstrap(options, founding, restored.store)
      await restored.store.close()
      restored = await open()
    }
    const spoken = restored.raftLog.configs.map(({ config }) => configProtocol(config))
    if (Math.max(...spoken, 0) > PROTOCOL) {
      await restored.store.close()
      throw new Error(
        `${directory} was written by a later version, which all members spoke: start that version again`,
      )
    }
    const found = { hardState, raftLog: restored.raftLog }
    const begun = (await options.onFound?.(found)) ?? found
    if (begun.hardState !== hardState) await voteFile.write(begun.hardState)
    // A function, as a snapshot replaces the state machine.
    let dataBytes = () => restored.machine.items.bytes
    const reserveBytes = (options.limits ?? DEFAULT_LIMITS).diskReserveBytes
    const disk = await DiskWatch.open({
      io,
      logger,
      directory,
      reserveBytes,
      dataBytes: () => dataBytes(),
    })
    const clock = await readClock(io.disk, directory)
    const beginning = { ...restored, raftLog: begun.raftLog }
    const node = new Node(options, beginning, disk, voteFile, begun.hardState, clock)
    dataBytes = () => {
      const { machine, raft } = node
      return machine.items.bytes + (raft.role === 'leader' ? raft.unappliedBytes : 0)
    }
    return node
  }

  start(): void {
    this.#disk.start()
    if (this.#disk.room !== 'enough') this.#roomChanged()
    this.#wake()
  }

  get machine(): StateMachine {
    return this.#machine
  }

  /** Whether the items of `machine` are being replaced, and must not be read. */
  get isLoadingSnapshot(): boolean {
    return this.#snapshots.isLoading
  }

  // ---------------------------------------------------------------- clients

  /** @param command A canonical command. Its bytes are valid only during the call. */
  write(command: Buffer, waiter: Waiter, deadlineMs?: number): void {
    this.#writes.write(command, waiter, this.#batching.clientCame(waiter.client), deadlineMs)
  }

  /**
   * Proposes one or more plain sets as a single write with a single outcome.
   * @param commands The sets, one after the other. The bytes are valid only during the call.
   * @returns false if this server can't propose them at once; then nothing has happened.
   */
  writeSets(commands: Buffer, waiter: Waiter): boolean {
    const { raft } = this
    const { client, count } = waiter
    if (raft.role !== 'leader' || this.#writes.mustFollow(client)) return false
    if (count > 1 && !mayGroup(raft.config)) return false
    if (this.#clocks.areApart && hasAbsoluteTime(commands)) return false
    if (!this.#limits.surelyTakes(commands, count)) return false
    if (this.#catchingUp.isHolding && this.#catchingUp.mustWait(this.#nowMs)) return false
    const id = raft.propose({ kind: 'command', command: commands, count })
    if ('refused' in id) return false
    this.#writes.proposed(id, waiter, this.#batching.clientCame(client))
    return true
  }

  /** Whether all requests of this server's clients to its own group have their answers. */
  get isIdle(): boolean {
    return this.#writes.isIdle && this.#reads.isIdle
  }

  /** A client sent a request for another group. @returns the time. */
  clientCame(pace: ClientPace): number {
    return this.#batching.clientCame(pace)
  }

  /** A client has the answer to a request for another group. */
  clientAnswered(pace: ClientPace): void {
    this.#batching.clientAnswered(pace)
  }

  barrier(reader: Reader): void {
    const nowMs = this.#batching.clientCame(reader.pace)
    // V8 stores whole numbers in place, and allocates an object for each fraction.
    reader.deadlineMs = Math.ceil(nowMs) + this.#options.requestTimeoutMs
    this.#reads.add(reader)
  }

  /**
   * Whether reads that have arrived may be answered from memory at once: the lease of this leader
   * holds by clocks that are read now, and everything committed is applied.
   */
  canReadNow(): boolean {
    if (this.readMode !== 'lease' || this.machine.appliedIndex < this.raft.log.commitIndex)
      return false
    const { clock } = this.#io
    return this.raft.holdsLease(clock.monotonicMs(), clock.wallMs())
  }

  // ---------------------------------------------------------------- peers, load balancer

  /** @param message Its bytes are valid only during the call. */
  receive(message: PeerMessage): void {
    if (message.type === 'append' && this.isLoadingSnapshot) return // it is sent again
    // A lack of disk space: the append is dropped as if lost on the way. Heartbeats are still answered.
    if (message.type === 'append' && !this.#disk.takes(message.entries)) {
      return this.#snapshots.makeRoom() // a leader that sends entries sends no snapshot
    }
    switch (message.type) {
      case 'condition':
        this.#conditions.receive(message.from, message)
        if (message.wallMs !== undefined) this.#clocks.heard(message.from, message.wallMs)
        if (message.held?.term === this.raft.term) this.#keystore.makeWay(message.held.index)
        break
      case 'hello':
      case 'reads':
      case 'readsResp':
      case 'list':
      case 'listResp':
      case 'pull':
      case 'pullResp':
      case 'shards':
        break
      case 'leave':
        this.#options.onLeave()
        break
      case 'stopping':
      case 'stoppingResp':
        this.#tick()
        this.#voteTransfer.receive(message)
        break
      case 'release':
        this.#options.onRelease(message)
        break
      case 'forward':
        this.#batching.followerCame(message.from, this.#writes.hasAnyOf(message.from))
        this.#writes.receiveForward(message)
        break
      case 'forwardResp':
        this.#writes.receiveOutcomes(message, this.machine)
        break
      case 'snap':
        this.#tick()
        this.#snapshots.receive(message)
        break
      case 'snapResp':
        this.#snapshots.answered(message)
        break
      case 'append': {
        const { type, from, to, term, prev, commitIndex } = message
        const entries = message.entries.map((entry) => keepEntry(entry, this.#logMemory))
        this.#tick()
        this.raft.step({ type, from, to, term, prev, commitIndex, entries })
        break
      }
      default:
        if (message.type === 'readIndex') this.#batching.followerCame(message.from, true)
        this.#tick()
        this.raft.step(message)
        if (message.type === 'voteResp' && message.clockMs !== undefined) {
          this.#clocks.heard(message.from, message.clockMs)
          this.#lookAtClocks(this.#nowMs) // it may lead by now
        }
    }
    this.#wake()
  }

  /** A long message of this peer is still arriving. */
  receiving(from: ServerId): void {
    this.#tick()
    this.raft.receiving(from)
    this.#wake()
  }

  outgoingLost(id: ServerId): void {
    this.raft.outgoingLost(id)
    this.#writes.outgoingLost(id)
    this.#wake()
  }

  /** The stream never opened, so nothing sent on it has arrived: its writes may be sent again. */
  outgoingNeverOpened(id: ServerId, stream: number): void {
    this.#writes.unheard(id, stream)
    this.#wake()
  }

  incomingClosed(id: ServerId): void {
    this.#tick()
    this.raft.incomingClosed(id)
    this.#batching.followerLeft(id)
    this.#writes.leaderLost(id)
    this.#wake()
  }

  campaign(): void {
    this.#tick()
    this.raft.campaign()
    this.#wake()
  }

  /** Takes the servers that load balancers know, with their addresses; new ones want to join. */
  setRegistered(servers: readonly Registration[]): void {
    this.#members.setRegistered(servers)
  }

  /**
   * Asks the leader to remove a server. The wish counts for a while, so it has to be repeated.
   * @returns whether the server is out, and if not, why.
   */
  remove(id: ServerId, isInsisted = false): { readonly isOut: boolean; readonly why: string } {
    this.#tick() // or a leader that slept would decide
    const { role, leaderId } = this.raft
    if (role !== 'leader') return { isOut: false, why: whyNotLeader(leaderId) }
    const why = this.#members.remove(id, isInsisted)
    this.#wake()
    if (why !== null) return { isOut: false, why }
    this.#options.send({ type: 'leave', from: this.raft.id, to: id, term: this.raft.term })
    return { isOut: true, why: `server ${id} is no member` }
  }

  /** Lets a server go to another shard, as the leader. @returns whether it is no member any more. */
  letGo(id: ServerId): boolean {
    this.#tick()
    const isOut = this.#members.remove(id, true) === null
    this.#wake()
    return isOut
  }

  /** How many members answer, as far as the leader can tell. */
  get liveMemberCount(): number {
    return this.#members.liveCount
  }

  /** The members that speak an earlier version than this one, or may, as the leader. */
  olderMembers(version: number): ServerId[] {
    return this.#members.olderThan(version)
  }

  /** A member that the others could do best without; null if there is none. */
  spareMember(): ServerId | null {
    return this.#members.spare
  }

  get itemSizeMax(): number {
    return this.#settings.itemSizeMax
  }

  get readMode(): ReadMode {
    return this.#settings.readMode
  }

  /**
   * Changes the longest value for the whole cluster.
   * @returns whether that is committed, and if not, why.
   */
  changeItemSizeMax(bytes: number): Changed {
    this.#tick()
    this.#wake()
    return this.#settings.changeItemSizeMax(bytes)
  }

  /** Changes how reads are confirmed; otherwise as `changeItemSizeMax`. */
  changeReadMode(mode: ReadMode): Changed {
    this.#tick()
    this.#wake()
    return this.#settings.changeReadMode(mode)
  }

  /** Its data is about to be given up, and clients wait: a stop does not write the items to the disk first. */
  abandon(): void {
    this.#keystore.abandon()
  }

  /** Whether this shard has a key, as of the newest entry applied. */
  hasHash(hash: number): boolean {
    const { shard } = this.machine.config
    return shard === undefined || hasHash(shard, hash)
  }

  /**
   * As the leader: logs another configuration.
   * @returns false if that can't be now. Then nothing has happened.
   */
  changeConfig(next: Config): boolean {
    this.#tick()
    const isProposed = !('refused' in this.raft.proposeConfig(next))
    this.#wake()
    return isProposed
  }

  /**
   * As the leader: logs lines about keys that move (moving-lines.ts).
   * @returns false if that can't be now. Then nothing has happened.
   */
  logMoving(lines: Buffer, count: number): boolean {
    const id = this.raft.propose({ kind: 'command', command: lines, count })
    if ('refused' in id) return false
    this.#writes.proposedForNobody(id, count)
    this.#wake()
    return true
  }

  /** Whether there is memory and disk space for items that come from another shard. */
  hasRoomFor(lines: Buffer, count: number): boolean {
    return this.#limits.surelyTakes(lines, count)
  }

  /** How often the log was synced. */
  get logSyncCount(): number {
    return this.#store.syncCount
  }

  /** How far log time, by which items expire, is ahead of the wall clocks; 0 if it hardly is. */
  get logTimeAheadMs(): number {
    return this.#clocks.areApart ? this.#clocks.aheadMs : 0
  }

  /** What time it is by the clocks by which Unix times of clients are meant. */
  get unixMs(): number {
    return this.raft.logTimeMs - this.logTimeAheadMs
  }

  /** Unix time in seconds, as of this machine. */
  get wallS(): number {
    return Math.floor(this.#io.clock.wallMs() / 1000)
  }

  get logSyncTimes(): Durations {
    return this.#store.syncTimes
  }

  /** How many leaders this server has known since its start; each term has its own. */
  get leaderCount(): number {
    return this.#leaderCount
  }

  get diskFacts(): DiskFacts {
    const { freeBytes, keptBytes } = this.#disk
    return {
      freeBytes: keptBytes === 0 ? null : freeBytes,
      keptBytes,
      logBytes: this.#keystore.grownBytes,
      keystoreBytes: this.#keystore.bytes,
    }
  }

  get memoryLimitBytes(): number {
    return this.#limits.memoryBytes
  }

  set memoryLimitBytes(bytes: number) {
    this.#limits.memoryBytes = bytes
  }

  addresses(): Map<ServerId, Address> {
    return this.#members.addresses()
  }

  report(): Omit<Report, 'requestCount' | 'life'> {
    const { raft } = this
    const { shard } = raft.config
    // Load balancers keep the plan with the highest number, and one that is not committed may lose that to another.
    const plan = this.machine.config.shard?.moves?.plan
    const { term: lastTerm, index: lastIndex } = raft.log.last
    return {
      ...this.#options.self,
      cluster: this.#options.clusterId,
      role: raft.role,
      voter: raft.isVoter,
      term: raft.term,
      leader: raft.leaderId,
      lastTerm,
      lastIndex,
      commitIndex: raft.log.commitIndex,
      appliedIndex: this.machine.appliedIndex,
      ...(shard ? { shards: shard.count } : {}),
      ...(shard?.moves ? { ranges: shard.moves.ranges } : {}),
      ...(plan ? { division: divisionOf(plan) } : {}),
      ...(raft.role === 'leader' ? { reads: this.readMode, ...this.#members.report() } : {}),
      ...(raft.role === 'leader' && raft.config.floor === 1 ? { isSingle: true } : {}),
    }
  }

  /** Passes this server's vote to a standby before it stops. Resolves when that has happened, or can't. */
  async transferVote(): Promise<void> {
    if (!this.#isStopped) await this.#voteTransfer.run()
  }

  /** Hands leadership to another voter. Resolves when that has happened, or can't. */
  async handOver(): Promise<void> {
    if (this.#isStopped || !this.#conditions.handOverToBest()) return
    this.#options.logger.info({ term: this.raft.term }, 'handing over leadership')
    const deposed = new Promise<void>((resolve) => {
      this.#onDeposed = resolve
    })
    this.#wake()
    await deposed
  }

  /** Somebody wants another leader than this one, and asks again until there is one. */
  relieve(id: ServerId, reason = 'a client asked'): Changed & { readonly isRefused?: boolean } {
    this.#tick()
    this.#wake()
    const { raft } = this
    if (raft.role !== 'leader') return { isDone: false, why: whyNotLeader(raft.leaderId) }
    if (id !== raft.id) return { isDone: true, why: `server ${raft.id} leads` }
    if (!raft.isHandingOver) {
      if (!this.#conditions.handOverToBest()) {
        return { isDone: false, isRefused: true, why: 'no other voter answers that could lead' }
      }
      this.#options.logger.info({ term: raft.term }, `handing over leadership: ${reason}`)
    }
    return { isDone: false, why: `server ${id} hands over` }
  }

  /** Returns what this server knows of its cluster. */
  status(): ClusterStatus {
    return clusterStatus({
      raft: this.raft,
      members: this.#members,
      conditions: this.#conditions,
      clusterId: this.#options.clusterId,
      readMode: this.readMode,
      nowMs: this.#nowMs,
      report: this.report(),
    })
  }

  /**
   * Writes a keystore file unless the newest one has everything that is applied by now.
   * @returns the path, at which a newer file may stand by the time it is read.
   */
  writeKeystoreNow(): Promise<string> {
    return this.#keystore.writeNow()
  }

  /** Fails all requests that wait, and writes the keystore file and the log's last seal. */
  async stop(): Promise<void> {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#timer?.cancel()
    this.#disk.stop()
    await this.#pumping
    const why = 'this server is stopping'
    this.#writes.finishAll(why)
    this.#reads.failAll(why)
    const { received } = this.#snapshots
    await this.#snapshots.stop()
    await this.#scrubber.stop()
    await this.#keystore.settled()
    await this.#clocks.settled()
    await this.#store.close()
    if (!received) await this.#keystore.writeLast()
    await this.#voteFile.close()
  }

  // ---------------------------------------------------------------- the loop

  get #nowMs(): number {
    return this.#io.clock.monotonicMs()
  }

  #tick(): void {
    const { clock } = this.#io
    const monotonicMs = clock.monotonicMs()
    const wallMs = clock.wallMs()
    this.raft.tick(monotonicMs, wallMs, clock.passedMs(monotonicMs, wallMs))
  }

  /** Schedules a turn of the loop for when all input that has arrived is taken in. */
  #wake(): void {
    if (this.#isPumpDue) return
    this.#isPumpDue = true
    this.#io.timers.soon(this.#turn)
  }

  /** Kept as one function, because V8 has to look up the code of each new closure. */
  readonly #turn = (): void => {
    this.#isPumpDue = false
    if (this.#isStopped) return
    if (!this.#isPumping) this.#pumping = this.#pump()
    else {
      this.#isPumpMissed = true
      // The loop may be waiting for disk space to write a vote: a stop must not wait for that.
      if (this.raft.role !== 'leader') this.#onDeposed()
      this.#keepDeadlines()
    }
  }

  async #pump(): Promise<void> {
    this.#isPumping = true
    try {
      this.#tick()
      this.#runDue()
      const nowMs = this.#nowMs
      this.#writes.dispatchWaiting(nowMs)
      const wait = this.#batching.turn(nowMs, this.#isAnyWaiting)
      const mayWait = wait !== null
      const mayReadsLeave = !mayWait || this.#batching.mayReadsLeave()
      const asked = mayReadsLeave ? this.#reads.ask(nowMs) : []
      if (!mayWait) {
        this.#writes.sendForwards()
        this.companion?.send(nowMs)
      }
      for (let ready = this.raft.takeReady(mayWait); ready; ready = this.raft.takeReady(mayWait)) {
        if (ready.install) await this.#install(ready.install)
        if (this.#isStopped) return
        // Messages leave first, as followers need longer than this server's log, unless there is a vote,
        // which has to be durable. The log has its entries before that: it then reports none as durable
        // that these replace.
        if (!ready.hardState) this.#sendAll(ready.messages)
        if (ready.entries.length > 0) this.#append(ready.entries)
        if (ready.hardState) {
          await this.#voteFile.write(ready.hardState)
          this.#tick()
          this.raft.hardStateSaved()
          if (this.#isStopped) return
          this.#sendAll(ready.messages)
        }
        this.#apply(ready.committed)
        for (const { id, index } of ready.readStates) this.#reads.indexKnown(id, index)
        if (ready.readStates.length > 0 && this.#reads.mayAsk) this.#wake()
        for (const read of ready.logReads) void this.#readLog(read)
        for (const to of ready.snapshots) this.#snapshots.sendTo(to)
        if (!this.isLoadingSnapshot) this.#reads.serve(this.machine.appliedIndex)
      }
      if (!mayWait) this.#writes.sendForwards()
      this.#writes.sendResults(this.machine)
      this.#options.flush?.()
      this.#releaseMemory()
      this.#announceChange()
      this.#options.onSettled?.()
      this.#batching.endTurn()
      if (this.#reads.isAsking) {
        // While the leader is being asked there is time to load the items into the processor's cache.
        for (const { key } of asked) if (key !== undefined) this.machine.items.prefetchKey(key)
      }
      if (this.#isAnyWaiting) {
        if (wait === 'turn') this.#wake()
        else if (wait === 'clients') this.#batching.waitForClients()
      }
    } catch (error) {
      this.#fail(asError(error))
    }
    this.#isPumping = false
    if (this.#isPumpMissed) {
      this.#isPumpMissed = false
      this.#wake()
    }
    this.#arm()
  }

  /**
   * Frees the memory of entries that the core has dropped, because they are durable and applied. While
   * a snapshot waits to be installed that can't be told: the log may still be writing entries that the
   * core has dropped for another reason.
   */
  #releaseMemory(): void {
    if (this.#snapshots.received || !this.#options.hasAllLeft?.()) return
    const { tailFirst, lastIndex } = this.raft.log
    this.#logMemory.release(tailFirst, Math.max(lastIndex, this.#highestIndex))
  }

  /** Whether something is held back only because more requests are expected. */
  get #isAnyWaiting(): boolean {
    if (this.raft.isWaiting || this.#writes.isAnyToForward || this.#reads.mayAsk) return true
    return this.companion?.isAnyWaiting ?? false
  }

  #apply(entries: readonly LogEntry[]): void {
    if (this.isLoadingSnapshot) return // the snapshot covers them
    for (const entry of entries) {
      this.#keystore.grownBytes += entry.bytes
      this.#writes.apply(this.machine, entry)
    }
    if (entries.length === 0) return
    // The log's seals name this index: unlike the core's, it never points at entries not durable here.
    this.#store.commitIndex = this.machine.appliedIndex
    this.#writes.addValues(this.machine)
    this.#keystore.beginIfDue()
  }

  /** Times out requests while the loop itself waits for the disk. */
  #keepDeadlines(): void {
    this.#expireRequests(this.#nowMs)
    this.companion?.send(this.#nowMs)
    this.#options.flush?.()
    this.#options.onSettled?.()
    this.#armFor(this.#requestsDueMs)
  }

  #expireRequests(nowMs: number): void {
    this.#writes.expire(nowMs)
    if (nowMs < this.#reads.dueMs) return
    const isFull = !this.#disk.takesWrites
    const why = isFull
      ? 'this server is behind and out of disk space: ask another one'
      : `no leader confirmed the read within ${this.#options.requestTimeoutMs} ms`
    this.tally.refuse(isFull ? 'disk' : 'no_leader', this.#reads.expire(nowMs, why))
  }

  /** Times out requests, and does what is due at intervals. */
  #runDue(): void {
    const nowMs = this.#nowMs
    this.#expireRequests(nowMs)
    this.#conditions.watch(nowMs, this.#writtenIndex)
    if (nowMs >= this.#clocksAtMs) {
      this.#lookAtClocks(nowMs)
      this.#maybeMakeRoom()
    }
    this.#helpReturning(nowMs)
    if (this.raft.role !== 'leader') return
    if (nowMs >= this.#membershipAtMs) {
      this.#membershipAtMs = nowMs + MEMBERSHIP_MS
      this.#logDistance.mark(this.#writtenIndex)
      this.#members.change()
    }
    if (nowMs >= this.#tellAtMs) this.#tellFollowers(nowMs)
    const isStuck = this.#disk.room === 'none' || this.#conditions.isQuorumFull
    if (this.machine.hasExpiring && nowMs >= this.#timeEntryAtMs && !isStuck) {
      this.#timeEntryAtMs = nowMs + TIME_ENTRY_MS
      this.raft.propose({ kind: 'time' })
    }
  }

  #helpReturning(nowMs: number): void {
    if (!this.#catchingUp.isDue(nowMs)) return
    const { config, id: self } = this.raft
    this.#logDistance.mark(this.#writtenIndex)
    const followers = config.members.flatMap(({ id }) => {
      const progress = this.raft.progressOf(id)
      if (id === self || !progress) return []
      const { matchIndex, contactMs, state } = progress
      const snapshotIndex = state === 'snapshot' ? this.#snapshots.sentIndex(id) : null
      return [{ id, matchIndex, contactMs, snapshotIndex }]
    })
    this.#catchingUp.look(nowMs, followers, {
      bytesBehind: (index) => this.#logDistance.behind(index),
      keystoreBytes: this.#keystore.bytes,
      hasRoom: this.#disk.hasRoomToSpare,
      keystoreIndex: this.#keystore.index,
    })
    this.#keystore.cutIfKept()
  }

  #lookAtClocks(nowMs: number): void {
    this.#clocksAtMs = nowMs + CLOCKS_MS
    this.#clocks.look()
  }

  /**
   * Tells followers what time it is, because backups that they make state the time and their own
   * clocks may be wrong. Followers short of disk space also hear which entries a majority holds.
   */
  #tellFollowers(nowMs: number): void {
    this.#tellAtMs = nowMs + TELL_MS
    const { config, id: from } = this.raft
    const { wallMs } = this.#clocks
    for (const { id: to } of config.members) {
      const route = { type: 'condition', from, to } as const
      const held = this.#conditions.heldWithout(to)
      if (to !== from) this.#options.send({ ...route, ...this.#conditions.own, wallMs, held })
    }
  }

  /** Sets the timer for the next thing that is due. */
  #arm(): void {
    if (this.#isStopped) return
    const sendAtMs = Math.min(this.#writes.retryAtMs, this.#writes.sendAtMs)
    this.#armFor(Math.min(this.raft.deadlineMs, this.#requestsDueMs, sendAtMs))
  }

  /** When the next request times out. */
  get #requestsDueMs(): number {
    return Math.min(this.#writes.dueMs, this.#reads.dueMs)
  }

  #armFor(atMs: number): void {
    if (atMs === Infinity) return
    if (this.#timerAtMs <= atMs && this.#timer) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = this.#io.timers.after(Math.max(1, atMs - this.#nowMs), () => {
      this.#timer = null
      this.#wake()
    })
  }

  #announceChange(): void {
    const { role, term, leaderId, log } = this.raft
    if (leaderId !== null) this.reigns.see(term, leaderId, this.raft.ledAtMs)
    const configIndex = log.config?.index ?? 0
    const appliedConfig = this.machine.config
    const before = this.#announced
    if (
      before?.appliedConfig === appliedConfig &&
      before.role === role &&
      before.term === term &&
      before.leaderId === leaderId &&
      before.configIndex === configIndex
    ) {
      return
    }
    this.#announced = { appliedConfig, role, term, leaderId, configIndex }
    if (leaderId !== null && term !== this.#ledTerm) {
      this.#ledTerm = term
      this.#leaderCount++
    }
    this.#lookAtClocks(this.#nowMs)
    this.#reads.forgetAsked()
    this.#writes.retrySoon()
    this.#conditions.refresh()
    if (this.#reads.mayAsk || this.#writes.retryAtMs <= this.#nowMs) this.#wake()
    if (role !== 'leader') {
      this.#snapshots.stopSending()
      this.#catchingUp.stop()
      this.#onDeposed()
    }
    this.#options.onChange()
  }

  #fail(error: Error): void {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#timer?.cancel()
    this.#disk.stop()
    this.#onDeposed()
    this.#options.onFailure(error)
  }

  // ---------------------------------------------------------------- limits

  /** Proposes a command, unless there is a reason to refuse it. Once proposed it will be stored. */
  #propose(command: Buffer, epoch?: number): EntryId | Refusal | WriteOutcome {
    const ready = this.#prepare(command, epoch)
    if ('kind' in ready) return ready
    if (ready === MOVED) return MOVED_OUTCOME
    if (this.#mustHold) return { refused: 'busy' }
    return this.raft.propose({ kind: 'command', command: ready })
  }

  /** Proposes the commands of a run together. One that is refused leaves `void` in its place. */
  #proposeRun(run: Run, commands: readonly Buffer[], epoch: number): ProposedRun {
    if (this.#mustHold) return { id: { refused: 'busy' }, refusals: [] }
    const parts: Buffer[] = [Buffer.from(runLine(run))]
    const refusals: (WriteOutcome | null)[] = []
    for (const command of commands) {
      const ready = this.#prepare(command, epoch)
      const isRefused = 'kind' in ready
      parts.push(isRefused ? VOID : ready)
      refusals.push(isRefused ? ready : null)
    }
    const command = Buffer.concat(parts)
    const count = Math.max(1, commands.length)
    return { id: this.raft.propose({ kind: 'command', command, count }), refusals }
  }

  /** Whether writes wait, so that a server that returns can catch up. */
  get #mustHold(): boolean {
    return this.#catchingUp.isHolding && this.#catchingUp.mustWait(this.#nowMs)
  }

  /**
   * @param epoch That of the shard's ranges that the sender knew.
   * @returns the command as it goes into the log, or why it may not.
   */
  #prepare(command: Buffer, epoch = Number.POSITIVE_INFINITY): Buffer | WriteOutcome {
    const spoken = configProtocol(this.raft.config)
    if (spoken < PROTOCOL && spoken < protocolFor(command)) {
      return { kind: 'notStored', why: WHY_OLDER }
    }
    if (isVoid(command)) return command
    if (isOpen(command)) {
      const why = whyNotOpen(command, this.raft.config.shard?.count ?? 1)
      return why === null ? command : { kind: 'notStored', why }
    }
    if (isOnceAt(command, 0)) return this.#prepareOnce(command, epoch)
    const { shard } = this.raft.config
    if (shard) {
      const hash = hashOfCommand(command)
      const hasMoved = hash !== null && !takesHash(shard, hash, epoch)
      const isFlush = hash === null
      if (spoken < SINCE.shards && (hasMoved || isFlush))
        return { kind: 'notStored', why: WHY_OLDER }
      // It would get a number that other shards may have had, and they would take it for done.
      if (isFlush && shard.index === 0 && shard.moves?.isUnsure)
        return { kind: 'notStored', why: WHY_UNSURE }
      // The sender may take this shard for the whole cluster, and would answer OK for all keys.
      if (isFlush && shard.index === 0 && epoch === 0 && shard.moves?.epoch)
        return { kind: 'notStored', why: WHY_UNAWARE }
      // Whoever sent it hears that from the log, as it may have sent it to another leader as well.
      if (hasMoved) return MOVED
    }
    const timed = this.#clocks.byLogTime(command)
    // While this leader hands over, a lack of space is no reason: the next leader may have some.
    const lacks = this.raft.isHandingOver ? null : this.#limits.lackFor(timed)
    return lacks ? lackOutcome(lacks) : timed
  }

  /** Does the same for a write with a client's number. One that is applied already takes no room. */
  #prepareOnce(bytes: Buffer, epoch: number): Buffer | WriteOutcome {
    if (!isCanonical(bytes)) return { kind: 'notStored', why: 'not a command' }
    const once = readOnce(bytes, 0)
    if (this.machine.sessions.isApplied(once)) return bytes
    const ready = this.#prepare(bytes.subarray(once.end), epoch)
    return 'kind' in ready ? ready : Buffer.concat([bytes.subarray(0, once.end), ready])
  }

  /** Writes a keystore file when space is short and many items are gone: it frees the old file and the log. */
  #maybeMakeRoom(): void {
    const { bytes, grownBytes } = this.#keystore
    if (this.#disk.room !== 'enough') this.#keystore.cutLog()
    const isLess = this.machine.items.bytes < bytes / 2
    if (this.#disk.room !== 'enough' && isLess && grownBytes > 0) this.#keystore.begin()
    else this.#keystore.beginIfDue() // nothing may be applied for lack of space, so this is no apply's job
  }

  #sendAll(messages: readonly Message<LogEntry>[]): void {
    for (const message of messages) {
      if (this.#options.send(message) === null) this.raft.outgoingLost(message.to)
    }
    this.#options.flush?.()
  }

  #append(entries: readonly LogEntry[]): void {
    const bytes = entries.reduce((sum, entry) => sum + entry.bytes, 0)
    this.#disk.wrote(bytes)
    this.#catchingUp.wrote(bytes)
    this.#logDistance.add(bytes)
    this.#writtenIndex = entries.at(-1)?.index ?? this.#writtenIndex
    this.#highestIndex = Math.max(this.#highestIndex, this.#writtenIndex)
    this.#store.append(entries)
  }

  #roomChanged(): void {
    const { room, freeBytes, keptBytes } = this.#disk
    const what = room === 'enough' ? 'there is disk space again' : 'running out of disk space'
    this.#options.logger.warn({ room, freeBytes, keptBytes }, what)
    this.#conditions.refresh()
    // A new keystore file lets the log be cut, which frees space.
    if (room === 'low' && this.#keystore.grownBytes > 0) this.#keystore.begin()
    this.#wake()
  }

  /** Reads entries for a peer that lags so far that memory no longer has them. */
  async #readLog(read: LogRead): Promise<void> {
    const { firstIndex, bytesMax } = read
    try {
      const lastIndex = this.raft.log.tailFirst - 1
      const entries = await this.#store.read(firstIndex, lastIndex, bytesMax)
      if (this.#isStopped) return
      this.raft.entriesRead(read, entries)
    } catch (error) {
      if (!(error instanceof LogDamagedError)) return this.#fail(asError(error))
      await this.#repair(error.message)
      this.raft.entriesRead(read, []) // the peer gets a snapshot instead
    }
    this.#wake()
  }

  async #repair(what: string): Promise<void> {
    if (await this.#keystore.repair(what)) this.#conditions.mendedCount++
  }

  /** Makes a received snapshot the start of the log, the keystore file and the items in memory. */
  async #install({ last }: Snapshot): Promise<void> {
    const { received, machine } = this.#snapshots
    if (!received || !machine) throw new Error(`no snapshot of ${last.term}/${last.index} is here`)
    await this.#store.reset(last)
    await adoptSnapshot(this.#io.disk, this.#groupDirectory)
    this.#store.cutTo(last.index)
    this.#machine = machine
    this.#keystore.replaced(last.index, received.bytes)
    this.#writtenIndex = last.index
    this.#store.commitIndex = last.index
    this.#writes.addValues(this.machine)
    this.#writes.giveUpTo(last.index, this.machine)
    this.#options.logger.info({}, `installed a snapshot as of entry ${last.index}`)
    this.#snapshots.installed() // no keystore file may be started before this
  }
}

function divisionOf({ number, firsts, groups, ended }: Plan): Division {
  return { number, wanted: firsts.length, groups, ended }
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error))
}

function directoryOf({ directory, group, clusterId }: NodeOptions): string {
  return groupDirectory(directory, group, clusterId)
}

/** Writes the first entry of a new group: a configuration with this server alone. */
async function bootstrap(
  { self, io, clusterId }: NodeOptions,
  { shard, isSingle }: Founding,
  store: LogStore,
): Promise<void> {
  const members = [{ ...self, voter: true }]
  const ofShard = shard ? { shard: foundedState(clusterId, shard), protocol: SINCE.shards } : {}
  const config: Config = { members, floor: isSingle ? 1 : 2, ...ofShard }
  const id = { term: 1, index: 1 }
  const payload = { kind: 'config', config } as const
  const wallMs = Math.floor(io.clock.wallMs())
  const entry = new RecordWriter(clusterId).createEntry(id, wallMs, payload)
  await new Promise<void>((resolve, reject) => {
    store.onStable = () => resolve()
    store.onFailure = reject
    store.append([entry])
  })
}

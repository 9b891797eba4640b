/** Passes each peer message, and each event of a peer's streams, to the part of the replica that handles it. */
import type { Clock, Timers } from '../../io/io.ts'
import type { AccessHints } from '../cache/eviction/access-hints.ts'
import type { UseExchange } from '../cache/eviction/use-exchange.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { LogMemory } from '../log/log-memory.ts'
import { keepEntry, type LogEntry } from '../log/record.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import type { Timekeeper } from '../maintenance/timekeeper.ts'
import type { DiskConditions } from '../members/disk-conditions.ts'
import type { GroupClocks } from '../members/group-clocks.ts'
import type { LeaderReach } from '../members/leader-reach.ts'
import type { VoteTransfer } from '../members/vote-transfer.ts'
import type { Reach } from '../peers/link-checks.ts'
import { isReadConfirmation, type PeerMessage, type Release } from '../peers/peer-messages.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import type { FollowerReads } from '../read/follower-reads.ts'
import type { LeaderReads } from '../read/leader-reads.ts'
import type { Reads } from '../read/reads.ts'
import type { Batching } from '../requests/batching.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'
import type { SnapshotExchange } from '../snapshots/snapshot-exchange.ts'
import type { DiskAdmission } from '../write/disk-admission.ts'
import type { ForwardServer } from '../write/forward-server.ts'
import type { Forwarder } from '../write/forwarder.ts'
import type { Orphans } from '../write/orphans.ts'
import type { WritePath } from '../write/write-path.ts'
import { HeldAppends } from './held-appends.ts'
import type { LocalLog } from './local-log.ts'
import type { ReplicaLoop } from './loop.ts'

export interface InboxOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly loop: ReplicaLoop
  readonly localLog: LocalLog
  readonly logMemory: LogMemory
  readonly disk: DiskWatch
  readonly diskAdmission: DiskAdmission
  readonly keystore: KeystoreFiles
  readonly snapshots: SnapshotExchange
  readonly clocks: GroupClocks
  readonly conditions: DiskConditions
  readonly voteTransfer: VoteTransfer
  readonly leaderReach: LeaderReach
  readonly timekeeper: Timekeeper
  readonly maintenance: Maintenance
  readonly batching: Batching
  readonly writePath: WritePath
  readonly forwarder: Forwarder
  readonly forwardServer: ForwardServer
  readonly orphans: Orphans
  readonly reads: Reads
  readonly followerReads: FollowerReads
  readonly leaderReads: LeaderReads
  readonly accessHints: AccessHints
  readonly useExchange: UseExchange
  readonly tick: () => void
  /** See `ReplicaOptions` for these two. */
  readonly onLeave: () => void
  readonly onRelease: (message: Release) => void
}

export class Inbox {
  readonly #options: InboxOptions
  readonly #heldAppends: HeldAppends

  constructor(options: InboxOptions) {
    this.#options = options
    const { timers, raft, loop, diskAdmission } = options
    this.#heldAppends = new HeldAppends({
      timers,
      mustWait: () => raft.role !== 'leader' && diskAdmission.mustWait,
      needsCommit: () => raft.role !== 'leader' && diskAdmission.needsCommit,
      isStopped: () => loop.isStopped,
      deliver: (append) => this.#handle(append),
    })
  }

  /** @param message Its bytes are valid only during the call. */
  receive(message: PeerMessage): void {
    const { raft, state, loop, localLog } = this.#options
    if (message.type === 'append') {
      // New entries count too: a follower whose disk hangs is not told that they are committed.
      const next = Math.min(
        message.prev.index + message.entries.length,
        state.machine.appliedIndex + 1,
      )
      localLog.noteCommitted(Math.max(message.commitIndex, next))
      this.#heldAppends.receive(message)
      // Commits must not wait for an append that was held, dropped or rejected.
      const isMissing = raft.log.lastIndex < message.prev.index + message.entries.length
      if (isMissing && raft.returnLease()) loop.wake()
    } else this.#handle(message)
    // The leader must not take the held appends for lost.
    if (message.type === 'heartbeat' && this.#heldAppends.isAnyHeld) this.receiving(message.from)
  }

  #handle(message: PeerMessage): void {
    const { clock, raft, loop, snapshots, clocks } = this.#options
    const { batching, forwardServer, useExchange, tick } = this.#options
    if (message.type === 'append' && snapshots.isLoading) return // it is sent again
    // Without disk space, drop the append as if it were lost. Heartbeats are still answered.
    if (message.type === 'append' && !this.#options.disk.accepts(message.entries)) {
      return snapshots.makeRoom() // a leader that sends entries sends no snapshot
    }
    switch (message.type) {
      case 'condition':
        this.#options.conditions.receive(message.from, message)
        if (message.wallMs !== undefined) clocks.heard(message.from, message.wallMs)
        this.#options.timekeeper.receive(message)
        if (message.time) this.#options.reads.reconsider()
        if (message.held?.term === raft.term)
          this.#options.keystore.compactEarly(message.held.index)
        break
      case 'hello':
      case 'reads':
      case 'list':
      case 'listResp':
      case 'pull':
      case 'pullResp':
      case 'shards':
      case 'views':
      case 'beacon':
      case 'linkCheck':
      case 'linkCheckResp':
      case 'probe':
        break
      case 'accessed':
        return this.#options.accessHints.receive(message.hashes)
      case 'uses':
        return useExchange.answer(message)
      case 'usesResp':
        useExchange.receive(message)
        break
      case 'readsResp':
        this.#options.leaderReads.receive(message, clock.monotonicMs())
        break
      case 'leave':
        this.#options.onLeave()
        break
      case 'stopping':
      case 'stoppingResp':
        tick()
        this.#options.voteTransfer.receive(message)
        break
      case 'release':
        this.#options.onRelease(message)
        break
      case 'forward':
        batching.followerRequestArrived(
          message.from,
          forwardServer.pendingCountOf(message.from),
          message.requests.length,
        )
        this.#options.writePath.accountForPause()
        forwardServer.receive(message)
        break
      case 'readIndex':
        batching.followerRequestArrived(message.from, forwardServer.pendingCountOf(message.from), 0)
        tick()
        if (this.#options.followerReads.add(message)) loop.endHold()
        break
      case 'receipt': {
        // Most receipts arrive before a quorum has synced, and need no turn.
        const { commitIndex } = raft.log
        tick()
        raft.step(message)
        if (raft.role === 'leader' && raft.log.commitIndex === commitIndex) return
        break
      }
      case 'forwardResp':
        this.#options.forwarder.receiveOutcomes(message)
        break
      case 'snap':
        this.#options.localLog.noteCommitted(this.#options.state.machine.appliedIndex + 1) // at least
        tick()
        snapshots.receive(message)
        break
      case 'snapResp':
        snapshots.answered(message)
        break
      case 'append': {
        const { type, from, to, term, prev, commitIndex } = message
        const entries = message.entries.map((entry) => keepEntry(entry, this.#options.logMemory))
        tick()
        this.#options.orphans.update(term)
        raft.step({ type, from, to, term, prev, commitIndex, entries })
        break
      }
      default:
        tick()
        raft.step(message)
        if (message.type === 'voteResp' && message.clockMs !== undefined) {
          clocks.heard(message.from, message.clockMs)
          this.#options.maintenance.checkClocks(clock.monotonicMs()) // this server may now be the leader
        }
    }
    if (isReadConfirmation(message)) loop.wakeForReads()
    else loop.wake()
  }

  /** A long message from this peer is still arriving. */
  receiving(from: ServerId): void {
    const { raft, loop, tick } = this.#options
    tick()
    raft.receiving(from)
    loop.wake()
  }

  outgoingLost(id: ServerId): void {
    const { raft, loop, forwarder, useExchange } = this.#options
    raft.outgoingLost(id)
    forwarder.linkLost(id)
    useExchange.linkLost(id)
    loop.wake()
  }

  incomingClosed(id: ServerId): void {
    const { raft, loop, batching, forwarder, tick } = this.#options
    tick()
    raft.incomingClosed(id)
    batching.followerLeft(id)
    forwarder.linkLost(id)
    loop.wake()
  }

  linksFailed(reports: ReadonlyMap<ServerId, Reach>): void {
    const { clock, loop, leaderReach, tick } = this.#options
    tick()
    leaderReach.judge(reports, clock.monotonicMs())
    loop.wake()
  }
}

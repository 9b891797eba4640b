/**
 * Sends snapshots as the leader and receives them as a follower. A received snapshot is held until
 * the replica's loop has installed it.
 *
 * A snapshot is loaded into the memory of the items that it replaces, so there is never a second
 * copy. It is verified and made durable first, so after a crash the next start installs it.
 */
import { asError, type Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { violated } from '../../protocol/invariant.ts'
import type { ItemStore } from '../keystore/item-store.ts'
import type { KeystoreHeader } from '../keystore/keystore-file.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { PeerMessage, Snap, SnapResp } from '../peers/peer-messages.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId, Snapshot } from '../raft/types.ts'
import type { KeystoreFiles } from './keystore-files.ts'
import { loadKeystore, SNAPSHOT } from './restore.ts'
import { type ReceivedSnapshot, SnapshotReceiver, SnapshotSender } from './snapshot-chunks.ts'

export interface SnapshotExchangeOptions {
  readonly io: Io
  readonly logger: Logger
  /** The group directory. */
  readonly directory: string
  readonly clusterId: string
  readonly chunkBytes: number
  readonly raft: Raft<LogEntry>
  readonly disk: DiskWatch
  readonly keystore: KeystoreFiles
  /** The items that a snapshot replaces. */
  readonly items: () => ItemStore
  readonly send: (message: PeerMessage) => void
  /** Whether client writes have to wait for the peers that are receiving a snapshot. */
  readonly isUrgent: () => boolean
  readonly isStopped: () => boolean
  /** The keystore file is corrupt and must be rewritten before it can be sent. */
  readonly onCorrupt: () => void
  readonly onFailure: (error: unknown) => void
  readonly wake: () => void
  /** See client-turns.ts. */
  readonly yieldToClients?: (() => Promise<void>) | undefined
}

export class SnapshotExchange {
  readonly #options: SnapshotExchangeOptions
  readonly #sender: SnapshotSender
  readonly #receiver: SnapshotReceiver
  /** Last index of the snapshot most recently sent to each peer. */
  readonly #sentIndexes = new Map<ServerId, number>()
  /** ID of the last snapshot refused for lack of space, so that the refusal is logged once. */
  #refusedId = ''
  #received: ReceivedSnapshot | null = null
  #isLoading = false
  /** A snapshot that the Raft core has accepted and that awaits installation. */
  #loaded: { readonly machine: StateMachine; readonly done: () => void } | null = null

  constructor(options: SnapshotExchangeOptions) {
    this.#options = options
    const { io, directory, clusterId, raft, send, wake } = options
    const signed = () => ({ from: raft.id, term: raft.term })
    this.#sender = new SnapshotSender({
      io,
      path: options.keystore.path,
      chunkBytes: options.chunkBytes,
      send: (message) => send({ ...message, ...signed() }),
      isUrgent: options.isUrgent,
      onProgress: (to, bytes) => raft.snapshotProgressed(to, bytes),
      onEnded: (to) => {
        raft.snapshotFailed(to)
        wake()
      },
      onCorrupt: options.onCorrupt,
    })
    this.#receiver = new SnapshotReceiver({
      disk: io.disk,
      yieldToClients: options.yieldToClients,
      directory,
      clusterId,
      send: (message) => send({ ...message, ...signed() }),
      onReceived: (snapshot) => this.#accept(snapshot),
      onKnown: (header) => this.#acknowledge(header),
      onFailure: options.onFailure,
    })
  }

  /** Sends the keystore file to a peer that needs compacted entries. */
  sendTo(id: ServerId): void {
    this.#sentIndexes.set(id, this.#options.keystore.index)
    this.#sender.start(id)
  }

  sentIndex(id: ServerId): number | null {
    return this.#sentIndexes.get(id) ?? null
  }

  answered(message: SnapResp): void {
    if (this.#options.raft.role === 'leader') this.#sender.answered(message)
  }

  /** Handles a snapshot offer or chunk from the leader. */
  receive(message: Snap): void {
    const { raft, disk } = this.#options
    if (message.from !== raft.leaderId || message.term !== raft.term) return
    if (!disk.hasRoomFor(message.size - message.offset)) return this.#refuse(message)
    disk.wrote(message.piece.length)
    this.#receiver.receive(message)
  }

  /** Deletes a partial snapshot on a full disk, where it could block the next one forever. */
  makeRoom(): void {
    this.#receiver.discardPartial()
  }

  /** The complete snapshot awaiting installation. While set, no keystore write may start. */
  get received(): ReceivedSnapshot | null {
    return this.#received
  }

  /** True from clearing the old items until installation. No reads, appends or applies may run. */
  get isLoading(): boolean {
    return this.#isLoading
  }

  /** The state in the received snapshot, once it is loaded. */
  get machine(): StateMachine | null {
    return this.#loaded?.machine ?? null
  }

  installed(): void {
    this.#loaded?.done()
    this.#received = null
    this.#loaded = null
    this.#isLoading = false
  }

  /** Call on losing leadership. */
  stopSending(): void {
    this.#sender.stop()
  }

  /** Ends all transfers. A complete snapshot is installed at the next start. */
  async stop(): Promise<void> {
    this.#sender.stop()
    this.#loaded?.done()
    await this.#receiver.stop()
  }

  /** Drops a snapshot for lack of space. The leader will repeat its offer. */
  #refuse({ id, size }: Snap): void {
    this.makeRoom()
    if (id === this.#refusedId) return
    this.#refusedId = id
    const { logger, disk } = this.#options
    const { freeBytes } = disk
    logger.warn({ size, freeBytes }, 'no disk space for the offered snapshot')
  }

  /** Loads a snapshot for the Raft core. Resolves when it is installed or found unnecessary. */
  async #accept(snapshot: ReceivedSnapshot): Promise<void> {
    const { io, raft, keystore, isStopped, wake } = this.#options
    const { header } = snapshot
    if (isStopped()) return
    this.#received = snapshot // blocks new keystore writes
    // A keystore write in flight would overwrite the snapshot. Wait for it here, because the
    // replica's loop must keep answering heartbeats.
    await keystore.settled()
    if (isStopped()) return
    if (this.#isKnown(header) || this.#isImpossible(header)) {
      this.#received = null
      this.#acknowledge(header)
      wake()
      return io.disk.remove(this.#path)
    }
    // The log lacks a committed entry and accepts no entries from here on, so this server cannot be
    // elected and will still need the snapshot once it is loaded.
    this.#isLoading = true
    const machine = await this.#load()
    if (isStopped()) return
    const installed = new Promise<void>((done) => {
      this.#loaded = { machine, done }
    })
    if (!raft.snapshotReceived(snapshotOf(header))) {
      const facts = { index: header.index, commitIndex: raft.log.commitIndex, role: raft.role }
      violated('the log has overtaken the snapshot that was being loaded', facts)
    }
    wake()
    await installed
  }

  /** Loads the snapshot into the memory of the old items. */
  async #load(): Promise<StateMachine> {
    const { io, clusterId, isStopped } = this.#options
    const disk = readOnlyDisk(io.disk, () => {
      if (isStopped()) throw new Error('this server is stopping')
      return this.#options.yieldToClients?.()
    })
    const items = this.#options.items()
    items.clear()
    try {
      const { machine, header } = await loadKeystore(disk, this.#path, clusterId, items)
      if (!header) throw new Error('the file is missing')
      return machine
    } catch (cause) {
      // Only a restart can recover the old items from the keystore file and the log.
      const why = asError(cause).message
      throw new Error(`cannot load ${this.#path} (${why}): restart this server`, { cause })
    }
  }

  /** Acknowledges the snapshot's last entry to the leader, provided that it is durable. */
  #acknowledge(header: KeystoreHeader): void {
    const { raft } = this.#options
    const { stableIndex, commitIndex } = raft.log
    if (this.#isKnown(header) && header.index <= Math.max(stableIndex, commitIndex)) {
      raft.snapshotReceived(snapshotOf(header))
    }
  }

  #isKnown({ index, term }: KeystoreHeader): boolean {
    const { log } = this.#options.raft
    return index <= log.commitIndex || log.termAt(index) === term
  }

  /** Only a faulty leader's snapshot ends in a future term, or contradicts its own entries. */
  #isImpossible({ index, term }: KeystoreHeader): boolean {
    const { raft } = this.#options
    return term > raft.term || index <= raft.settledIndex
  }

  get #path(): string {
    return `${this.#options.directory}/${SNAPSHOT}`
  }
}

function snapshotOf({ index, term, config, timeMs }: KeystoreHeader): Snapshot {
  return { last: { index, term }, config, timeMs }
}

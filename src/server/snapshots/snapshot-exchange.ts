/**
 * Sends and receives a group's snapshots: as the leader it sends its keystore file to followers,
 * and as a follower it takes the leader's snapshot and keeps it until the node's loop has installed
 * it.
 *
 * A snapshot is loaded into the memory of the items that it replaces, so there is never a second
 * copy. It is verified and durable before that; after a crash the next start installs it.
 */
import { asError, type Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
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
  /** The directory of the group's files. */
  readonly directory: string
  readonly clusterId: string
  readonly pieceBytes: number
  readonly raft: Raft<LogEntry>
  readonly disk: DiskWatch
  readonly keystore: KeystoreFiles
  /** The items that a snapshot replaces. */
  readonly items: () => ItemStore
  readonly send: (message: PeerMessage) => void
  /** Whether clients' writes have to wait for the peers that are sent a snapshot. */
  readonly isUrgent: () => boolean
  readonly isStopped: () => boolean
  /** The keystore file is damaged and can't be sent: it has to be written again. */
  readonly onDamaged: () => void
  readonly onFailure: (error: unknown) => void
  readonly wake: () => void
}

export class SnapshotExchange {
  readonly #options: SnapshotExchangeOptions
  readonly #sender: SnapshotSender
  readonly #receiver: SnapshotReceiver
  /** The last entry of the snapshot that each peer was sent. */
  readonly #sentIndexes = new Map<ServerId, number>()
  /** The id of the last snapshot for which there was no room, so that this is logged once. */
  #refusedId = ''
  #received: ReceivedSnapshot | null = null
  #isLoading = false
  /** A snapshot that the Raft core has taken over, until it is installed. */
  #loaded: { readonly machine: StateMachine; readonly done: () => void } | null = null

  constructor(options: SnapshotExchangeOptions) {
    this.#options = options
    const { io, directory, clusterId, raft, send, wake } = options
    const signed = () => ({ from: raft.id, term: raft.term })
    this.#sender = new SnapshotSender({
      io,
      path: options.keystore.path,
      pieceBytes: options.pieceBytes,
      send: (message) => send({ ...message, ...signed() }),
      isUrgent: options.isUrgent,
      onMoved: (to) => raft.snapshotMoved(to),
      onEnded: (to) => {
        raft.snapshotFailed(to)
        wake()
      },
      onDamaged: options.onDamaged,
    })
    this.#receiver = new SnapshotReceiver({
      disk: io.disk,
      directory,
      clusterId,
      send: (message) => send({ ...message, ...signed() }),
      onReceived: (snapshot) => this.#takeOver(snapshot),
      onKnown: (header) => this.#acknowledge(header),
      onFailure: options.onFailure,
    })
  }

  /** Sends the keystore file to a peer that lacks entries which the log no longer has. */
  sendTo(id: ServerId): void {
    this.#sentIndexes.set(id, this.#options.keystore.index)
    this.#sender.start(id)
  }

  /** The last entry of the snapshot that this peer was sent last; null if it was sent none. */
  sentIndex(id: ServerId): number | null {
    return this.#sentIndexes.get(id) ?? null
  }

  /** Takes a peer's answer: it has a piece, or the whole snapshot. */
  answered(message: SnapResp): void {
    if (this.#options.raft.role === 'leader') this.#sender.answered(message)
  }

  /** Takes a piece of a snapshot that the leader sends. */
  receive(message: Snap): void {
    const { raft, disk } = this.#options
    if (message.from !== raft.leaderId || message.term !== raft.term) return
    if (!disk.hasRoomFor(message.size - message.offset)) return this.#refuse(message)
    disk.wrote(message.piece.length)
    this.#receiver.receive(message)
  }

  /**
   * The disk takes no more. Removes what has arrived of a snapshot, as it could take the room of the
   * next one for good.
   */
  makeRoom(): void {
    this.#receiver.giveUp()
  }

  /**
   * The snapshot that is complete, but not installed yet. Until it is, no keystore file
   * may be begun.
   */
  get received(): ReceivedSnapshot | null {
    return this.#received
  }

  /**
   * Whether the old items are gone, and the snapshot is not installed yet. Meanwhile no item may be
   * read, and no entry appended or applied.
   */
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

  /** To be called when this server does not lead any more. */
  stopSending(): void {
    this.#sender.stop()
  }

  /** Ends all transfers. The next start installs a snapshot that was complete. */
  async stop(): Promise<void> {
    this.#sender.stop()
    this.#loaded?.done()
    await this.#receiver.stop()
  }

  /** Treats a snapshot without room as if lost on the way: the leader offers it again. */
  #refuse({ id, size }: Snap): void {
    this.makeRoom()
    if (id === this.#refusedId) return
    this.#refusedId = id
    const { logger, disk } = this.#options
    const { freeBytes } = disk
    logger.warn({ size, freeBytes }, 'no disk space for the offered snapshot')
  }

  /** Loads a complete snapshot for the Raft core. Resolves when it is installed, or is not needed. */
  async #takeOver(snapshot: ReceivedSnapshot): Promise<void> {
    const { io, raft, keystore, isStopped, wake } = this.#options
    const { header } = snapshot
    if (isStopped()) return
    this.#received = snapshot // from here on no keystore file is begun
    // A keystore file that is being written would replace the snapshot, so this waits until it is
    // done. The node's loop can't wait for it, because heartbeats have to be answered.
    await keystore.settled()
    if (isStopped()) return
    if (header.index <= raft.log.commitIndex || raft.log.termAt(header.index) === header.term) {
      this.#received = null
      this.#acknowledge(header)
      wake()
      return io.disk.remove(this.#path)
    }
    // The log lacks a committed entry, and takes no entries from here on. So this server cannot be
    // elected, and still needs the snapshot when it is loaded.
    this.#isLoading = true
    const machine = await this.#load()
    if (isStopped()) return
    const installed = new Promise<void>((done) => {
      this.#loaded = { machine, done }
    })
    if (!raft.snapshotReceived(snapshotOf(header))) {
      throw new Error(`the log has reached entry ${header.index} while its snapshot was loaded`)
    }
    wake()
    await installed
  }

  /** Loads the snapshot into the memory of the old items. */
  async #load(): Promise<StateMachine> {
    const { io, clusterId, isStopped } = this.#options
    const disk = readOnlyDisk(io.disk, () => {
      if (isStopped()) throw new Error('this server is stopping')
    })
    const items = this.#options.items()
    items.clear()
    try {
      const { machine, header } = await loadKeystore(disk, this.#path, clusterId, items)
      if (!header) throw new Error('the file is missing')
      return machine
    } catch (cause) {
      // Only a restart brings the old items back, from the keystore file and the log.
      const why = asError(cause).message
      throw new Error(`cannot load ${this.#path} (${why}): restart this server`, { cause })
    }
  }

  /** Tells the leader that the log has a snapshot's last entry, unless that is not durable yet. */
  #acknowledge(header: KeystoreHeader): void {
    const { raft } = this.#options
    const { stableIndex, commitIndex } = raft.log
    if (header.index <= Math.max(stableIndex, commitIndex))
      raft.snapshotReceived(snapshotOf(header))
  }

  get #path(): string {
    return `${this.#options.directory}/${SNAPSHOT}`
  }
}

function snapshotOf({ index, term, config, timeMs }: KeystoreHeader): Snapshot {
  return { last: { index, term }, config, timeMs }
}

/**
 * Snapshot transfer: a leader sends its keystore file to a peer that needs compacted entries.
 *
 *     leader                                   peer
 *     snap id, size, at 0, no data      ->
 *                                       <-     snapResp id, more from 0
 *     snap id, at 0, 256 KiB            ->     writes them to snapshot.part
 *                                       <-     snapResp id, more from 262,144
 *     ...                                      complete: sync, verify, rename, load
 *                                       <-     snapResp id, done
 *
 * Each chunk is sent after the previous one is acknowledged, at a throttled rate, so memory use is
 * independent of the file size. After a timeout the leader repeats the offer, and the peer replies
 * with the offset to resume from. The file is read through one open handle, so a newer keystore
 * file does not affect the transfer.
 *
 * `onReceived` is called only for a complete, verified file that is durable under its final name.
 *
 * Each leader has its own file, so an election starts a transfer again from its beginning.
 */
import {
  type Disk,
  type DiskFile,
  type Io,
  isOutOfSpace,
  isUnreadable,
  type Timer,
} from '../../io/io.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { MIB } from '../../protocol/bytes.ts'
import {
  KeystoreCorruptError,
  type KeystoreHeader,
  readKeystore,
} from '../keystore/keystore-file.ts'
import type { Snap, SnapResp } from '../peers/peer-messages.ts'
import type { ServerId } from '../raft/types.ts'
import { SNAPSHOT, SNAPSHOT_PART } from './restore.ts'

export const SNAPSHOT_CHUNK_BYTES = 256 * 1024
/** Rate limit per peer; low, so that a joining server barely affects clients. */
const BYTES_PER_MS = (32 * MIB) / 1_000
/** Rate limit while the log is growing so fast that writes would end up waiting for this peer. */
const URGENT_BYTES_PER_MS = 16 * BYTES_PER_MS
/** Size multiplier for urgent chunks, since a busy server is slow to acknowledge each chunk. */
const URGENT_CHUNKS = 8
/** A chunk may be sent this long before it is due. */
const EARLY_MS = 2
/** Timeout after which the offer is repeated. */
const OFFER_MS = 500
/** Timeout after which the transfer ends, until the Raft core requests another. */
const PEER_TIMEOUT_MS = 5_000
/** Time allowed for a peer with the whole file to acknowledge its last entry through Raft. */
const SETTLE_MS = 1_000

export interface SnapshotSenderOptions {
  readonly io: Io
  readonly path: string
  readonly chunkBytes: number
  readonly send: (message: Unsigned<Snap>) => void
  readonly isUrgent: () => boolean
  /** The peer has responded. @param bytes How much it has received; null for the whole snapshot. */
  readonly onProgress: (to: ServerId, bytes: number | null) => void
  /** The transfer has ended. The Raft core determines whether the peer has caught up. */
  readonly onEnded: (to: ServerId) => void
  /** The file is unreadable or a peer found it corrupt, so it must be rewritten. */
  readonly onCorrupt: () => void
}

/** A message without its sender and term, which are added when it is sent. */
export type Unsigned<M> = M extends unknown ? Omit<M, 'from' | 'term'> : never

interface Transfer {
  readonly to: ServerId
  readonly id: string
  file: DiskFile | null
  size: number
  /** Bytes that the peer has received. */
  offset: number
  lastReplyMs: number
  /** The last chunk's offset, when it was first sent, and when it may be considered lost. */
  sentOffset: number
  sentMs: number
  lostMs: number
  /** Round-trip time of the previous chunk. */
  tripMs: number
  /** When the next chunk may be sent. */
  dueMs: number
  isReading: boolean
  timer: Timer | null
}

export class SnapshotSender {
  readonly #options: SnapshotSenderOptions
  readonly #transfers = new Map<ServerId, Transfer>()

  constructor(options: SnapshotSenderOptions) {
    this.#options = options
  }

  start(to: ServerId): void {
    if (this.#transfers.has(to)) return
    const { io } = this.#options
    const transfer: Transfer = {
      to,
      id: io.random.hex(8),
      file: null,
      size: 0,
      offset: 0,
      lastReplyMs: io.clock.monotonicMs(),
      sentOffset: Number.POSITIVE_INFINITY,
      sentMs: 0,
      lostMs: 0,
      tripMs: OFFER_MS,
      dueMs: 0,
      isReading: false,
      timer: null,
    }
    this.#transfers.set(to, transfer)
    void this.#open(transfer)
  }

  /** Call on losing leadership and at shutdown. */
  stop(): void {
    for (const transfer of this.#transfers.values()) this.#forget(transfer)
  }

  answered({ from, id, state, offset }: SnapResp): void {
    const transfer = this.#transfers.get(from)
    if (!transfer?.file || transfer.id !== id) return
    transfer.lastReplyMs = this.#options.io.clock.monotonicMs()
    this.#options.onProgress(from, offset < transfer.size ? offset : null)
    if (state === 'damaged') {
      this.#options.onCorrupt()
      this.#end(transfer)
    } else if (state === 'done') {
      // The Raft core waits for the peer's acknowledgement, or else sends another snapshot.
      transfer.timer?.cancel()
      transfer.timer = this.#options.io.timers.after(SETTLE_MS, () => this.#end(transfer))
    } else if (offset !== transfer.sentOffset || transfer.lastReplyMs >= transfer.lostMs) {
      if (offset > transfer.sentOffset) transfer.tripMs = transfer.lastReplyMs - transfer.sentMs
      transfer.offset = offset
      void this.#sendChunk(transfer)
    }
  }

  async #open(transfer: Transfer): Promise<void> {
    const { io, path } = this.#options
    try {
      const file = await io.disk.open(path, { create: false })
      transfer.file = file
      transfer.size = await this.#reading(transfer, () => file.size())
      if (this.#isCurrent(transfer)) this.#offer(transfer)
    } catch (error) {
      this.#failed(transfer, error)
    }
  }

  #offer(transfer: Transfer): void {
    const { io, send } = this.#options
    if (io.clock.monotonicMs() - transfer.lastReplyMs > PEER_TIMEOUT_MS) return this.#end(transfer)
    const { to, id, size, offset } = transfer
    send({ type: 'snap', to, id, size, offset, piece: Buffer.alloc(0) })
    this.#arm(transfer)
  }

  #arm(transfer: Transfer): void {
    transfer.timer?.cancel()
    transfer.timer = this.#options.io.timers.after(OFFER_MS, () => this.#offer(transfer))
  }

  async #sendChunk(transfer: Transfer): Promise<void> {
    const { to, id, size, offset, file, dueMs } = transfer
    const { clock, timers } = this.#options.io
    const earlyMs = dueMs - clock.monotonicMs()
    if (earlyMs > EARLY_MS) {
      transfer.timer?.cancel()
      transfer.timer = timers.after(earlyMs, () => this.#sendChunk(transfer))
      return
    }
    this.#arm(transfer)
    if (!file || transfer.isReading || offset >= size) return
    try {
      const { chunkBytes, isUrgent } = this.#options
      // On a slow link, a large chunk would make the peer appear unresponsive.
      const isLarge = isUrgent() && transfer.tripMs < OFFER_MS
      const length = isLarge ? URGENT_CHUNKS * chunkBytes : chunkBytes
      const piece = await this.#reading(transfer, () => file.read(offset, length))
      if (!this.#isCurrent(transfer)) return
      if (piece.length === 0) return this.#failed(transfer, null)
      const bytesPerMs = isUrgent() ? URGENT_BYTES_PER_MS : BYTES_PER_MS
      transfer.dueMs = Math.max(dueMs, clock.monotonicMs()) + piece.length / bytesPerMs
      this.#noteSent(transfer, offset)
      this.#options.send({ type: 'snap', to, id, size, offset, piece })
    } catch (error) {
      this.#failed(transfer, error)
    }
  }

  /**
   * Records when a chunk was sent and when it may be considered lost. On a slow link, several
   * replies to older offers arrive while a chunk is in flight. Resending the chunk for each of them
   * would multiply the traffic without bound.
   */
  #noteSent(transfer: Transfer, offset: number): void {
    const nowMs = this.#options.io.clock.monotonicMs()
    if (offset !== transfer.sentOffset)
      Object.assign(transfer, { sentOffset: offset, sentMs: nowMs })
    transfer.lostMs = nowMs + Math.max(OFFER_MS, 2 * transfer.tripMs, nowMs - transfer.sentMs)
  }

  /** Reads a transfer's file, and closes it afterwards if the transfer ended meanwhile. */
  async #reading<T>(transfer: Transfer, read: () => Promise<T>): Promise<T> {
    transfer.isReading = true
    try {
      return await read()
    } finally {
      transfer.isReading = false
      if (!this.#isCurrent(transfer)) this.#close(transfer)
    }
  }

  /** @param error null if the file has shrunk. */
  #failed(transfer: Transfer, error: unknown): void {
    if (error === null || isUnreadable(error)) this.#options.onCorrupt()
    this.#end(transfer)
  }

  #isCurrent(transfer: Transfer): boolean {
    return this.#transfers.get(transfer.to) === transfer
  }

  #end(transfer: Transfer): void {
    if (!this.#isCurrent(transfer)) return
    this.#forget(transfer)
    this.#options.onEnded(transfer.to)
  }

  #forget(transfer: Transfer): void {
    transfer.timer?.cancel()
    this.#transfers.delete(transfer.to)
    // While the file is being read, `#reading` closes it afterwards.
    if (!transfer.isReading) this.#close(transfer)
  }

  #close({ file }: Transfer): void {
    void file?.close().catch(() => {})
  }
}

export interface ReceivedSnapshot {
  readonly header: KeystoreHeader
  readonly bytes: number
}

export interface ReceiverOptions {
  readonly disk: Disk
  /** See client-turns.ts. */
  readonly yieldToClients?: (() => Promise<void>) | undefined
  /** The group directory. */
  readonly directory: string
  readonly clusterId: string
  readonly send: (message: Unsigned<SnapResp>) => void
  /** Handles a complete snapshot. Resolves when it is installed or found unnecessary. */
  readonly onReceived: (snapshot: ReceivedSnapshot) => Promise<void>
  /** The leader is still offering a snapshot that was already received. */
  readonly onKnown: (header: KeystoreHeader) => void
  /** This server's disk failed. */
  readonly onFailure: (error: unknown) => void
}

interface Arrival {
  readonly from: ServerId
  readonly id: string
  readonly size: number
  file: DiskFile | null
  offset: number
  isBusy: boolean
  state: SnapResp['state']
  /** Set once the snapshot is installed. */
  header: KeystoreHeader | null
}

export class SnapshotReceiver {
  readonly #options: ReceiverOptions
  #arrival: Arrival | null = null
  /** The current step. Steps never overlap. */
  #work: Promise<void> = Promise.resolve()
  #isStopped = false

  constructor(options: ReceiverOptions) {
    this.#options = options
  }

  /** Handles an offer or a chunk. The chunk's buffer is valid only during the call. */
  receive({ from, id, size, offset, piece }: Snap): void {
    if (this.#isStopped) return
    const known = this.#arrival
    if (known?.from !== from || known.id !== id || known.size !== size) {
      // Never abandon a snapshot for another while it is being written or loaded.
      if (known?.isBusy) return
      const arrival: Arrival = {
        from,
        id,
        size,
        file: null,
        offset: 0,
        isBusy: true,
        state: 'more',
        header: null,
      }
      this.#arrival = arrival
      this.#run(arrival, () => this.#begin(arrival, known))
    } else if (!known.isBusy && piece.length > 0 && offset === known.offset && known.file) {
      known.isBusy = true
      const kept = Buffer.from(piece)
      this.#run(known, () => this.#take(known, kept))
    } else if (!known.isBusy || piece.length === 0) {
      if (known.header) this.#options.onKnown(known.header)
      this.#answer(known)
    }
  }

  /** Discards a partially received snapshot. */
  discardPartial(): void {
    const arrival = this.#arrival
    if (this.#isStopped || !arrival?.file || arrival.isBusy) return
    arrival.isBusy = true
    this.#work = this.#discard(arrival)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#work
    await this.#arrival?.file?.close()
  }

  #run(arrival: Arrival, work: () => Promise<void>): void {
    this.#work = work().then(
      () => {
        arrival.isBusy = false
        if (!this.#isStopped) this.#answer(arrival)
      },
      async (error) => {
        if (isOutOfSpace(error)) return this.#discard(arrival)
        arrival.isBusy = false
        if (error instanceof KeystoreCorruptError) {
          arrival.state = 'damaged'
          this.#answer(arrival)
        } else if (!this.#isStopped) this.#options.onFailure(error)
      },
    )
  }

  /** Discards the partial file when the disk is full. The leader will repeat its offer. */
  async #discard({ file }: Arrival): Promise<void> {
    const { disk, directory } = this.#options
    await file?.close().catch(() => {})
    await disk.remove(`${directory}/${SNAPSHOT_PART}`).catch(() => {}) // there may be none
    this.#arrival = null
  }

  #answer({ from, id, offset, state }: Arrival): void {
    this.#options.send({ type: 'snapResp', to: from, id, offset, state })
  }

  async #begin(arrival: Arrival, before: Arrival | null): Promise<void> {
    await before?.file?.close()
    const path = `${this.#options.directory}/${SNAPSHOT_PART}`
    arrival.file = await this.#options.disk.open(path, { create: true })
  }

  async #take(arrival: Arrival, piece: Buffer): Promise<void> {
    await arrival.file?.write([piece], arrival.offset)
    arrival.offset += piece.length
    if (arrival.offset >= arrival.size) await this.#complete(arrival)
  }

  async #complete(arrival: Arrival): Promise<void> {
    const { disk, directory, clusterId } = this.#options
    const { file } = arrival
    arrival.file = null
    await file?.datasync()
    await file?.close()
    const part = `${directory}/${SNAPSHOT_PART}`
    const reading = readOnlyDisk(disk, () => {
      if (this.#isStopped) throw new Error('this server is stopping')
      return this.#options.yieldToClients?.()
    })
    // Verify before loading: loading destroys the old items, even if the file proves corrupt.
    const header = await readKeystore(reading, part, () => {})
    if (!header || this.#isStopped) return
    if (header.clusterId !== clusterId) {
      throw new Error(`${part} belongs to cluster ${header.clusterId}`)
    }
    await disk.rename(part, `${directory}/${SNAPSHOT}`)
    await disk.syncDirectory(directory)
    if (this.#isStopped) return
    await this.#options.onReceived({ header, bytes: arrival.size })
    arrival.header = header
    arrival.state = 'done'
  }
}

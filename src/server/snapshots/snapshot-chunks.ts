/**
 * Transfers snapshots between servers: a leader sends its keystore file to a peer that lacks
 * entries which the log no longer has.
 *
 *     leader                                   peer
 *     snap id, size, at 0, nothing      ->
 *                                       <-     snapResp id, more from 0
 *     snap id, at 0, 256 KiB            ->     writes them to snapshot.part
 *                                       <-     snapResp id, more from 262,144
 *     ...                                      all there: synced, checked, `snapshot`, loaded
 *                                       <-     snapResp id, done
 *
 * A piece is sent when the one before it is acknowledged, and at a limited rate, so the transfer
 * takes no more memory on either side when the file is larger. After a silence the leader offers
 * the file again, and the peer says where to go on. The file is read through one open handle, so it
 * stays the same when a newer keystore file replaces it.
 *
 * Promises: `onReceived` is called with a file that is complete, has the right checksum, and is
 * durable under its name.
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
import {
  KeystoreDamagedError,
  type KeystoreHeader,
  readKeystore,
} from '../keystore/keystore-file.ts'
import type { Snap, SnapResp } from '../peers/peer-messages.ts'
import type { ServerId } from '../raft/types.ts'
import { SNAPSHOT, SNAPSHOT_PART } from './restore.ts'

export const SNAPSHOT_PIECE_BYTES = 256 * 1024
/** The rate to one peer. It is low, so that clients hardly notice when a server joins. */
const BYTES_PER_MS = (32 * 1024 * 1024) / 1_000
/** The rate if the log grows much meanwhile: in the end writes would wait for this peer. */
const URGENT_BYTES_PER_MS = 16 * BYTES_PER_MS
/** How many times larger urgent pieces are: a busy server takes a while to answer each. */
const URGENT_PIECES = 8
/** A piece may leave this long before it is due. */
const EARLY_MS = 2
/** Without an answer for this long, the offer is made again. */
const OFFER_MS = 500
/** A peer silent for this long gets no more offers, until the core asks again. */
const SILENT_MS = 5_000
/**
 * How long a peer that has the whole file may take until it acknowledges its last entry, as it does
 * for any entry of the log.
 */
const SETTLE_MS = 1_000

export interface SenderOptions {
  readonly io: Io
  readonly path: string
  readonly pieceBytes: number
  readonly send: (message: Unsigned<Snap>) => void
  readonly isUrgent: () => boolean
  /** The peer has taken a piece. */
  readonly onMoved: (to: ServerId) => void
  /** The transfer is over. The core finds out by itself whether the peer has what it lacked. */
  readonly onEnded: (to: ServerId) => void
  /** A peer found the file damaged, or it can't be read here: it has to be written again. */
  readonly onDamaged: () => void
}

/** A message without its sender and term, which are added when it is sent. */
export type Unsigned<M> = M extends unknown ? Omit<M, 'from' | 'term'> : never

interface Transfer {
  readonly to: ServerId
  readonly id: string
  file: DiskFile | null
  size: number
  /** How much of the file the peer has. */
  offset: number
  heardMs: number
  /** The last piece: its offset, when it was sent first, and when it may be taken for lost. */
  sentOffset: number
  sentMs: number
  lostMs: number
  /** How long the piece before it took to be answered. */
  tripMs: number
  /** When the next piece may go. */
  dueMs: number
  isReading: boolean
  timer: Timer | null
}

export class SnapshotSender {
  readonly #options: SenderOptions
  readonly #transfers = new Map<ServerId, Transfer>()

  constructor(options: SenderOptions) {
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
      heardMs: io.clock.monotonicMs(),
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

  /** To be called when this server does not lead any more, or stops. */
  stop(): void {
    for (const transfer of this.#transfers.values()) this.#forget(transfer)
  }

  answered({ from, id, state, offset }: SnapResp): void {
    const transfer = this.#transfers.get(from)
    if (!transfer?.file || transfer.id !== id) return
    transfer.heardMs = this.#options.io.clock.monotonicMs()
    this.#options.onMoved(from)
    if (state === 'damaged') {
      this.#options.onDamaged()
      this.#end(transfer)
    } else if (state === 'done') {
      // The core learns it from the peer's acknowledgements. If they don't come, it sends another
      // snapshot.
      transfer.timer?.cancel()
      transfer.timer = this.#options.io.timers.after(SETTLE_MS, () => this.#end(transfer))
    } else if (offset !== transfer.sentOffset || transfer.heardMs >= transfer.lostMs) {
      if (offset > transfer.sentOffset) transfer.tripMs = transfer.heardMs - transfer.sentMs
      transfer.offset = offset
      void this.#sendPiece(transfer)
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
    if (io.clock.monotonicMs() - transfer.heardMs > SILENT_MS) return this.#end(transfer)
    const { to, id, size, offset } = transfer
    send({ type: 'snap', to, id, size, offset, piece: Buffer.alloc(0) })
    this.#arm(transfer)
  }

  #arm(transfer: Transfer): void {
    transfer.timer?.cancel()
    transfer.timer = this.#options.io.timers.after(OFFER_MS, () => this.#offer(transfer))
  }

  async #sendPiece(transfer: Transfer): Promise<void> {
    const { to, id, size, offset, file, dueMs } = transfer
    const { clock, timers } = this.#options.io
    const earlyMs = dueMs - clock.monotonicMs()
    if (earlyMs > EARLY_MS) {
      transfer.timer?.cancel()
      transfer.timer = timers.after(earlyMs, () => this.#sendPiece(transfer))
      return
    }
    this.#arm(transfer)
    if (!file || transfer.isReading || offset >= size) return
    try {
      const { pieceBytes, isUrgent } = this.#options
      // Over a slow link a large piece would take so long that the peer seemed silent.
      const isLarge = isUrgent() && transfer.tripMs < OFFER_MS
      const length = isLarge ? URGENT_PIECES * pieceBytes : pieceBytes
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
   * Notes that a piece is sent, and from when on it may be taken for lost.
   *
   * The peer may still answer older offers after the piece has left, and before it has arrived.
   * Over a slow link there are several such answers for each piece. If each made the leader send
   * the piece again, there would be ever more of them.
   */
  #noteSent(transfer: Transfer, offset: number): void {
    const nowMs = this.#options.io.clock.monotonicMs()
    if (offset !== transfer.sentOffset)
      Object.assign(transfer, { sentOffset: offset, sentMs: nowMs })
    transfer.lostMs = nowMs + Math.max(OFFER_MS, 2 * transfer.tripMs, nowMs - transfer.sentMs)
  }

  /** Reads a transfer's file, and closes it afterwards if the transfer was ended meanwhile. */
  async #reading<T>(transfer: Transfer, read: () => Promise<T>): Promise<T> {
    transfer.isReading = true
    try {
      return await read()
    } finally {
      transfer.isReading = false
      if (!this.#isCurrent(transfer)) this.#close(transfer)
    }
  }

  /** @param error null if the file is shorter than it was. */
  #failed(transfer: Transfer, error: unknown): void {
    if (error === null || isUnreadable(error)) this.#options.onDamaged()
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
  /** The directory of the group's files. */
  readonly directory: string
  readonly clusterId: string
  readonly send: (message: Unsigned<SnapResp>) => void
  /** Takes a complete snapshot. Resolves when it is installed, or was not needed. */
  readonly onReceived: (snapshot: ReceivedSnapshot) => Promise<void>
  /** The leader offers a snapshot that was received already: it has not learned of that yet. */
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
  /** Set when the whole snapshot is here and installed. */
  header: KeystoreHeader | null
}

export class SnapshotReceiver {
  readonly #options: ReceiverOptions
  #arrival: Arrival | null = null
  /** One step at a time: each is awaited before the next begins. */
  #work: Promise<void> = Promise.resolve()
  #isStopped = false

  constructor(options: ReceiverOptions) {
    this.#options = options
  }

  /**
   * Takes an offer or a piece.
   * @param snap Its piece is valid only during the call.
   */
  receive({ from, id, size, offset, piece }: Snap): void {
    if (this.#isStopped) return
    const known = this.#arrival
    if (known?.from !== from || known.id !== id || known.size !== size) {
      // A snapshot that is being written or loaded is not given up for another one.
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

  /** What has come so far of one that is on its way goes. */
  giveUp(): void {
    const arrival = this.#arrival
    if (this.#isStopped || !arrival?.file || arrival.isBusy) return
    arrival.isBusy = true
    this.#work = this.#giveUp(arrival)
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
        if (isOutOfSpace(error)) return this.#giveUp(arrival)
        arrival.isBusy = false
        if (error instanceof KeystoreDamagedError) {
          arrival.state = 'damaged'
          this.#answer(arrival)
        } else if (!this.#isStopped) this.#options.onFailure(error)
      },
    )
  }

  /**
   * Something else has filled the disk. The snapshot is treated as if lost on the way, so the
   * leader offers it again.
   */
  async #giveUp({ file }: Arrival): Promise<void> {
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
    })
    // Only checked here: loading it costs the old items, which a damaged file could not replace.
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

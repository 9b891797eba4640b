/**
 * The values of one client's undelivered replies, and how large its next values are expected to be.
 *
 * A shared link cannot be paused for one client. So values that exceed the client's memory are
 * dropped, and its pipeline reads them again later.
 */
import type { ValueHeader } from '../client/cluster/reply-parser.ts'
import { LITTLE_BYTES } from '../server/limits/client-memory.ts'
import { joined, type Operation } from './operation.ts'

export interface ReplyMemory {
  /**
   * Whether the data of undelivered replies may grow to `bytes`. If not, `advance` is called later.
   * @param isNext Whether the data is a single value that the client is waiting for.
   */
  mayHold(bytes: number, isNext: boolean, isWrite: boolean): boolean
  onHeld(bytes: number): void
}

/** Shorter data is copied, because a view would keep its whole chunk in memory. */
const VIEW_BYTES_MIN = 16 * 1024
/** What a request costs a link besides its bytes, per key. */
const KEY_BYTES = 2 * 1024
/**
 * The value of a logged read cannot be dropped and read again. Behind other requests it is assumed
 * to be this large, or the larger size until the client has read any value.
 */
const LOGGED_VALUE_BYTES = { least: LITTLE_BYTES, unknown: 256 * 1024 } as const

export class ReplyData {
  readonly #memory: ReplyMemory
  #heldBytes = 0
  /** The largest recent value, halved at each reply; null until a read has been answered. */
  #valueBytes: number | null = null

  constructor(memory: ReplyMemory) {
    this.#memory = memory
  }

  /** Whether nothing is known about the size of an operation's values. */
  isBlind(operation: Operation): boolean {
    return operation.readsValues && this.#valueBytes === null
  }

  /**
   * The size that the values of an operation are expected to have in all.
   * @param guessBytes The size of each value if the operation is blind.
   */
  expectedBytes(operation: Operation, guessBytes: number): number {
    return operation.readsValues ? operation.keyCount * (this.#valueBytes ?? guessBytes) : 0
  }

  /** What an operation takes from its link's window. */
  costOf(operation: Operation, isFollowing: boolean, guessBytes: number): number {
    const { bytes, isWrite, readsValues, keyCount } = operation
    const expectedBytes = this.expectedBytes(operation, guessBytes)
    if (!isFollowing) return bytes + expectedBytes
    if (!isWrite || !readsValues) return bytes + expectedBytes + keyCount * KEY_BYTES
    const { least, unknown } = LOGGED_VALUE_BYTES
    return bytes + Math.max(expectedBytes, this.#valueBytes === null ? unknown : least)
  }

  /** @param isFirst Whether all earlier replies have been delivered. */
  startValue(operation: Operation, header: ValueHeader, isFirst: boolean): void {
    const { isMeta, length, bytes, start, end } = header
    operation.dataBytes += (isMeta ? 0 : end - start) + length + 2
    if (operation.isDropped) return
    const { dataBytes, heldBytes } = operation
    if (dataBytes > heldBytes && !this.mayHold(operation, dataBytes, isFirst)) {
      operation.isDropped = true
      return this.drop(operation)
    }
    if (dataBytes > heldBytes) this.hold(operation, dataBytes)
    if (!isMeta) operation.data = joined(operation.data, bytes.toString('latin1', start, end))
  }

  addPart(operation: Operation, bytes: Buffer, start: number, end: number): void {
    if (operation.isDropped) return
    const isShort = end - start < VIEW_BYTES_MIN
    const fragment = isShort ? bytes.toString('latin1', start, end) : bytes.subarray(start, end)
    operation.data = joined(operation.data, fragment)
  }

  noteValue(bytes: number): void {
    this.#valueBytes = Math.max(this.#valueBytes ?? 0, bytes)
  }

  /** Call when a server has answered the operation. */
  noteReply({ readsValues, dataBytes, keyCount }: Operation): void {
    if (!readsValues) return
    this.#valueBytes = Math.floor(Math.max((this.#valueBytes ?? 0) / 2, dataBytes / keyCount))
  }

  mayHold(operation: Operation, bytes: number, isFirst: boolean): boolean {
    if (!operation.readsValues) return true // its data is only a number
    const total = this.#heldBytes - operation.heldBytes + bytes
    return this.#memory.mayHold(total, isFirst && operation.keyCount === 1, operation.isWrite)
  }

  hold(operation: Operation, bytes: number): void {
    if (bytes === operation.heldBytes) return
    this.#heldBytes += bytes - operation.heldBytes
    operation.heldBytes = bytes
    this.#memory.onHeld(this.#heldBytes)
  }

  drop(operation: Operation): void {
    operation.data = ''
    this.hold(operation, 0)
  }
}

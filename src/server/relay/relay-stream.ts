/**
 * One end of a relay tunnel. It carries frames: the lines `forward` and `reads` of peer-lines.ts, their
 * responses, and the JSON reports that both ends send regularly.
 */

import type { Stream, Timers } from '../../io/io.ts'
import { encodeFrame, type Frame, FrameDecoder } from '../../protocol/cluster/frames.ts'
import {
  isBoolean,
  isCount,
  isMessageOf,
  isName,
  listOf,
  type MessageOf,
  optional,
  parseObject,
  type Shaped,
  shaped,
} from '../../protocol/cluster/shape.ts'
import { MEMBERS_MAX, SERVER_ADDRESS } from '../../protocol/cluster/status.ts'
import { CACHE_SCOPE } from '../keystore/emptying.ts'
import { payloadOf } from '../peers/peer-codec.ts'
import { lineOf, messageIn } from '../peers/peer-lines.ts'
import type { PeerMessage } from '../peers/peer-messages.ts'

/** The interval between reports. Timeouts count these intervals, so a stall is not blamed on the other end. */
export const REPORT_MS = 100
/** A tunnel needs no names for its ends. */
export const ENDS = { from: '', to: '' } as const

/** What a member that has data says about itself. */
const TARGET_STATE = {
  cluster: isName,
  term: isCount,
  isLeader: isBoolean,
  /** Whether it has just confirmed a linearizable read. */
  isServing: isBoolean,
  /** If so, it waits for the tunnel to close. */
  isStopping: isBoolean,
  needsLogin: isBoolean,
  appliedIndex: isCount,
  logTimeMs: isCount,
  itemSizeMax: isCount,
  /** Absent unless the cluster empties its cache after an outage. */
  cache: optional(shaped(CACHE_SCOPE)),
  members: listOf(shaped({ ...SERVER_ADDRESS, voter: isBoolean }), MEMBERS_MAX),
}
export type TargetState = Shaped<typeof TARGET_STATE>

const REPORTS = {
  relaying: { server: isName, isLoading: isBoolean },
  targetState: TARGET_STATE,
}
type Report = MessageOf<typeof REPORTS>
export type RelayMessage = Report | PeerMessage

export class RelayStream {
  /** The owner increments this in each interval, and any input resets it. */
  silentCount = 0
  readonly #stream: Stream
  readonly #timers: Timers
  readonly #decoder = new FrameDecoder()
  #unsent: Buffer[] = []

  constructor(stream: Stream, timers: Timers) {
    this.#stream = stream
    this.#timers = timers
  }

  /** The bytes that the stream has yet to send, apart from those of the present turn. */
  get bufferedBytes(): number {
    return this.#stream.bufferedBytes
  }

  report(report: Report): void {
    this.#write(encodeFrame(JSON.stringify(report)))
  }

  /** @param message Its bytes must stay valid. */
  send(message: PeerMessage): void {
    this.#write(encodeFrame(lineOf(message) ?? '', payloadOf(message)))
  }

  #write(buffers: readonly Buffer[]): void {
    if (this.#unsent.length === 0) this.#timers.soon(() => this.flush())
    this.#unsent.push(...buffers)
  }

  flush(): void {
    if (this.#unsent.length > 0) this.#stream.writeAll(this.#unsent)
    this.#unsent = []
  }

  /** @param onMessage The message's bytes are valid only during the call. */
  receive(chunk: Buffer, onMessage: (message: RelayMessage) => void): void {
    this.silentCount = 0
    this.#decoder.push(chunk)
    for (let frame = this.#nextFrame(); frame; frame = this.#nextFrame()) {
      const message = decode(frame)
      if (!message) return this.destroy()
      onMessage(message)
    }
    this.#decoder.settle()
  }

  #nextFrame(): Frame | null {
    try {
      return this.#decoder.next()
    } catch {
      this.destroy()
      return null
    }
  }

  destroy(): void {
    this.#unsent = []
    this.#stream.destroy()
  }
}

function decode({ header, payload }: Frame): RelayMessage | null {
  if (!header.startsWith('{')) return messageIn(header, ENDS, payload)
  const report = parseObject(header)
  return isMessageOf(report, REPORTS) ? report : null
}

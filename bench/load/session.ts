/**
 * The protocol state of one connection. Pure except for `send`. Requests are numbered from 0, and
 * each reply is reported with its request's number. Received bytes are valid only during the call.
 */
import type { Script } from './script.ts'

export interface SessionEvents {
  readonly send: (bytes: Buffer) => void
  /** The connection is ready for requests. */
  readonly onReady: () => void
  readonly onReply: (number: number) => void
  /** Reports an unexpected reply; `onReply` follows. */
  readonly onError: (what: string) => void
}

export interface Session {
  /** Called once the socket is connected. */
  open(): void
  /** Sends the next `count` requests, wrapping around. `count` must be below the script length. */
  request(count: number): void
  receive(bytes: Buffer, length: number): void
}

/** @returns a view of up to `count` requests from `at`, stopping at the end of the script. */
export function sliceOf({ bytes, offsets, length }: Script, at: number, count: number): Buffer {
  return bytes.subarray(offsets[at], offsets[Math.min(length, at + count)])
}

/** The client side of one connection, in memcached's text or binary protocol. */

import type { Operation } from '../linearizability/model.ts'
import type { HistoryEntry } from '../linearizability/search.ts'
import { type Outcome, ReplyReader, settle } from './replies.ts'
import { encode } from './requests.ts'

export interface Codec {
  /** For traces. */
  readonly name: string
  /** Whether one request may have several keys. */
  readonly takesMany: boolean
  /** Whether its protocol has this operation. */
  has(operation: Operation): boolean
  /** The bytes of a request, as latin1. */
  ask(keys: readonly string[], operation: Operation): string
  /** Bytes to send after a burst, so that all its requests get a reply. */
  end(): string
  push(chunk: Buffer): void
  /** @returns the result of the oldest pending request, or null if it is not known yet. */
  next(): Answer | null
}

export interface Answer {
  /** The reply as text, for traces. */
  readonly heard: string
  /** Records the reply in each entry. */
  settle(entries: readonly HistoryEntry[], atMs: number): Outcome
}

export class TextCodec implements Codec {
  readonly name = 'text'
  readonly takesMany = true
  readonly #replies = new ReplyReader()

  has(): boolean {
    return true
  }

  ask(keys: readonly string[], operation: Operation): string {
    return encode(keys, operation)
  }

  end(): string {
    return ''
  }

  push(chunk: Buffer): void {
    this.#replies.push(chunk)
  }

  next(): Answer | null {
    const reply = this.#replies.next()
    if (!reply) return null
    const { line, hits, value = '' } = reply
    return {
      heard: `${line} ${hits.map((hit) => hit.value).join(' ')}${value}`,
      settle: (entries, atMs) => settle(entries, reply, atMs),
    }
  }
}

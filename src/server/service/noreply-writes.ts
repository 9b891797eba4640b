/**
 * The writes in flight whose clients do not wait for a reply. memcached would have applied them by now,
 * so a later read of the same key on another connection waits for them before it starts. So does a
 * later write to a volatile cache, which no log puts in order.
 *
 * A write that still waits behind earlier requests of its own connection is not in flight, and delays
 * no other connection.
 */

import type { Io, Timer } from '../../io/io.ts'
import { hashOfCommand } from '../../protocol/commands/command-shard.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { keysToRead, type Request } from '../../protocol/memcached/requests.ts'

/** The write was never acknowledged, so a read that has waited this long may miss it. */
const WAIT_MS_MAX = 2_000
/** Stands for the key of a flush. */
const ALL_KEYS = -1

type RequestKind = 'read' | 'write'

export interface NoreplyWrite {
  readonly hashes: readonly number[]
  readonly connection: object
  readonly arrivedMs: number
  /** The requests to retry; null while none waits. */
  waiting: Set<() => void> | null
  /** Retries them when reads stop waiting. */
  timer: Timer | null
}

export class NoreplyWrites {
  readonly #io: Pick<Io, 'clock' | 'timers'>
  readonly #byHash = new Map<number, NoreplyWrite[]>()

  constructor(io: Pick<Io, 'clock' | 'timers'>) {
    this.#io = io
  }

  get isEmpty(): boolean {
    return this.#byHash.size === 0
  }

  /** @param commands Canonical commands that end together. */
  begin(commands: readonly Buffer[], connection: object, arrivedMs: number): NoreplyWrite {
    const hashes = commands.map((command) => hashOfCommand(command) ?? ALL_KEYS)
    const write = { hashes, connection, arrivedMs, waiting: null, timer: null }
    for (const hash of hashes) {
      const writes = this.#byHash.get(hash)
      if (writes) writes.push(write)
      else this.#byHash.set(hash, [write])
    }
    return write
  }

  /** Call it when the write has its outcome. A second call does nothing. */
  end(write: NoreplyWrite): void {
    for (const hash of write.hashes) {
      const writes = this.#byHash.get(hash)
      const at = writes?.indexOf(write) ?? -1
      if (at === -1) continue
      if (writes?.length === 1) this.#byHash.delete(hash)
      else writes?.splice(at, 1)
    }
    this.#wake(write)
  }

  #wake(write: NoreplyWrite): void {
    write.timer?.cancel()
    for (const retry of write.waiting ?? []) this.#io.timers.soon(retry)
    write.timer = write.waiting = null
  }

  /**
   * Whether a request has to wait. If so, `retry` is called when it should ask again.
   * @param keys null if they are not all known.
   */
  delays(
    kind: RequestKind,
    keys: readonly string[] | null,
    connection: object,
    arrivedMs: number,
    retry: () => void,
  ): boolean {
    const { clock, timers } = this.#io
    // A write that went ahead would be undone. The request timeout bounds its wait.
    const oldestMs = kind === 'read' ? clock.monotonicMs() - WAIT_MS_MAX : Number.NEGATIVE_INFINITY
    const isAwaited = (write: NoreplyWrite): boolean =>
      write.connection !== connection && write.arrivedMs <= arrivedMs && write.arrivedMs > oldestMs
    for (const hash of keys ? [ALL_KEYS, ...keys.map((key) => hashOf(key))] : this.#byHash.keys()) {
      const write = this.#byHash.get(hash)?.findLast(isAwaited)
      if (!write) continue
      write.waiting ??= new Set()
      write.waiting.add(retry)
      if (kind === 'read') {
        write.timer ??= timers.after(Math.ceil(write.arrivedMs - oldestMs), () => this.#wake(write))
      }
      return true
    }
    return false
  }

  /** Like `delays`, for any request. Only confirmed reads wait. */
  delaysRead(request: Request, connection: object, arrivedMs: number, retry: () => void): boolean {
    if (this.isEmpty || request.kind === 'getLocal' || request.kind === 'metaDebug') return false
    const keys = keysToRead(request)
    if (keys.length === 0) return false
    const isPartial = request.kind === 'get' && request.more
    return this.delays('read', isPartial ? null : keys, connection, arrivedMs, retry)
  }

  /** Calls back once a request for this key, which arrives now, may start. */
  whenClear(kind: RequestKind, key: string, connection: object, start: () => void): void {
    const arrivedMs = this.#io.clock.monotonicMs()
    const retry = (): void => {
      if (!this.delays(kind, [key], connection, arrivedMs, retry)) start()
    }
    retry()
  }
}

/** Whether a successful write gets no reply, in any of the three protocols. */
export function isUnanswered({
  noreply,
  meta,
  packet,
}: {
  readonly noreply: boolean
  readonly meta?: { readonly isQuiet?: boolean } | undefined
  readonly packet?: { readonly isQuiet?: boolean } | undefined
}): boolean {
  return noreply || meta?.isQuiet === true || packet?.isQuiet === true
}

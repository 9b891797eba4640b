/**
 * Holds writes for migrating keys until the target shard owns the keys.
 *
 * A write must not overtake an earlier write for the same key on its connection. So once one is
 * held, all later ones are too. They resume in order when the connection has no write in flight.
 */
import type { ClientState, Waiter } from '../../requests/writes.ts'

interface Held {
  readonly command: Buffer
  readonly waiter: Waiter
  readonly deadlineMs: number
  /** Orders returned writes. Writes that were never sent come last. */
  readonly number: number
}

export interface HeldWritesOptions {
  /** Limit for the total size of held writes. */
  readonly bytesMax: number
  /** Routes a write, which may be held again. */
  readonly send: (command: Buffer, waiter: Waiter, deadlineMs: number) => void
  readonly refuse: (waiter: Waiter, why: string) => void
}

export class HeldWrites {
  readonly #options: HeldWritesOptions
  readonly #clients = new Map<ClientState, Held[]>()
  #bytes = 0

  constructor(options: HeldWritesOptions) {
    this.#options = options
  }

  get isAny(): boolean {
    return this.#clients.size > 0
  }

  has(client: ClientState): boolean {
    return this.#clients.has(client)
  }

  /** Copies `command`. @param number The write's arrival order; Infinity if it was never sent. */
  hold(command: Buffer, waiter: Waiter, deadlineMs: number, number: number): void {
    if (this.#bytes > 0 && this.#bytes + command.length > this.#options.bytesMax) {
      const why = 'the key is migrating to another shard, and too many requests are waiting'
      return this.#options.refuse(waiter, why)
    }
    this.#bytes += command.length
    const held = { command: Buffer.from(command), waiter, deadlineMs, number }
    const others = this.#clients.get(waiter.client)
    if (!others) this.#clients.set(waiter.client, [held])
    else others.splice(others.findLastIndex((other) => other.number <= number) + 1, 0, held)
  }

  /** Resumes the writes that can proceed, and rejects those that have timed out. */
  resume(nowMs: number): void {
    for (const [client, all] of [...this.#clients]) {
      const late = all.filter(({ deadlineMs }) => deadlineMs <= nowMs)
      const isFree = client.openCount === 0
      if (isFree) this.#clients.delete(client)
      else if (late.length > 0)
        this.#keep(
          client,
          all.filter((held) => !late.includes(held)),
        )
      for (const held of isFree ? all : late) {
        this.#bytes -= held.command.length
        if (held.deadlineMs > nowMs) this.#options.send(held.command, held.waiter, held.deadlineMs)
        else
          this.#options.refuse(
            held.waiter,
            'timed out while the key was migrating to another shard',
          )
      }
    }
  }

  #keep(client: ClientState, held: Held[]): void {
    if (held.length > 0) this.#clients.set(client, held)
    else this.#clients.delete(client)
  }

  refuseAll(why: string): void {
    const all = [...this.#clients.values()].flat()
    this.#clients.clear()
    this.#bytes = 0
    for (const { waiter } of all) this.#options.refuse(waiter, why)
  }
}

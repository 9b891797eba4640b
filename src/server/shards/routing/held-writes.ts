/**
 * Keeps writes whose keys are on their way to another shard, until that one takes them.
 *
 * A write must not overtake an earlier one of its connection for the same key. So from the first that is
 * held, all later ones of its connection are held too; and they go on, in their order, once the connection
 * has nothing under way any more that might still come back.
 */
import type { ClientState, Waiter } from '../../requests/writes.ts'

interface Held {
  readonly command: Buffer
  readonly waiter: Waiter
  readonly deadlineMs: number
  /** Orders those that came back; those that were never sent come behind. */
  readonly number: number
}

export interface HeldWritesOptions {
  /** Of all that are held. */
  readonly bytesMax: number
  /** Sends a write on; it may be held again. */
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

  /**
   * @param command Is copied.
   * @param number Of those that came back the lowest is sent first; Infinity for one that was not sent yet.
   */
  hold(command: Buffer, waiter: Waiter, deadlineMs: number, number: number): void {
    if (this.#bytes > 0 && this.#bytes + command.length > this.#options.bytesMax) {
      const why = 'its key is on its way to another shard, and too many requests wait for such keys'
      return this.#options.refuse(waiter, why)
    }
    this.#bytes += command.length
    const held = { command: Buffer.from(command), waiter, deadlineMs, number }
    const others = this.#clients.get(waiter.client)
    if (!others) this.#clients.set(waiter.client, [held])
    else others.splice(others.findLastIndex((other) => other.number <= number) + 1, 0, held)
  }

  /** Sends on what may go on, and refuses what has waited for too long. */
  goOn(nowMs: number): void {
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
        else this.#options.refuse(held.waiter, 'its key did not arrive at another shard in time')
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

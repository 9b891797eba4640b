/** Connections that share a small client memory limit, with a manual clock. */
import { Shared } from '../../../../src/server/memcached/shared.ts'
import { NoreplyWrites } from '../../../../src/server/service/noreply-writes.ts'
import { ConnectionHarness, ReplicaStore } from './client.ts'

export const KIB = 1024
export const MIB = 1024 * KIB
const LIMIT = 16 * MIB
/** Requests and replies get half of the limit each, and may exceed it by one value in progress. */
export const HALF = LIMIT / 2

export const setOf = (key: string, bytes: number) =>
  `set ${key} 0 0 ${bytes}\r\n${'x'.repeat(bytes)}\r\n`

export class Crowd<Store extends ReplicaStore = ReplicaStore> {
  readonly store: Store
  nowMs = 0
  readonly #soon: (() => void)[] = []
  readonly shared: Shared
  readonly clients: ConnectionHarness[] = []

  constructor(limitBytes = LIMIT, store = new ReplicaStore() as Store, receivedBytes = 0) {
    this.store = store
    const soon = (fn: () => void) => void this.#soon.push(fn)
    const timers = { soon, after: () => ({ cancel: () => {} }) }
    const clock = { monotonicMs: () => this.nowMs, passedMs: () => this.nowMs, wallMs: () => 0 }
    this.shared = new Shared({ timers, clock }, limitBytes, receivedBytes)
    store.noreplyWrites = new NoreplyWrites({ timers, clock })
  }

  add(isReading = true): ConnectionHarness {
    const client = new ConnectionHarness(this.store, this.shared)
    client.isReading = isReading
    this.clients.push(client)
    return client
  }

  /** One turn of the event loop. */
  turn(): void {
    for (const fn of this.#soon.splice(0)) fn()
  }

  /** Runs everything that waits for neither a timer nor a client. */
  settle(): void {
    const { barriers, writes } = this.store
    while (this.#soon.length + barriers.length + writes.length > 0) {
      this.turn()
      this.store.confirm()
      this.store.finishWrite()
    }
  }

  pass(seconds: number): void {
    for (; seconds > 0; seconds--) {
      this.nowMs += 1_000
      for (const client of this.clients) {
        client.nowMs = this.nowMs
        if (!client.isDestroyed) client.connection.check(this.nowMs, 0)
      }
      this.settle()
    }
  }
}

/** The parts of a connection that reads use. */
import type { ClientState } from '../requests/writes.ts'
import type { ClientServices } from '../service/client-services.ts'
import type { ClientStore } from '../service/client-store.ts'
import type { Deadlines } from './deadlines.ts'
import type { MemoryBudget } from './memory-budget.ts'
import type { ReplyQueue } from './reply-queue.ts'
import type { Shared } from './shared.ts'
import type { WriteOrder } from './write-order.ts'

export interface Context {
  readonly store: ClientStore
  readonly services: ClientServices
  readonly shared: Shared
  readonly client: ClientState
  readonly replies: ReplyQueue
  readonly budget: MemoryBudget
  readonly writes: WriteOrder
  readonly deadlines: Deadlines
  nowS(): number
  countMemory(): void
  /** Counts and logs a denied request. */
  deny(action: string, why: string): void
  /** Whether a fast-path get is waiting for its barrier. It is then the first request in flight. */
  isFastGetWaiting(): boolean
}

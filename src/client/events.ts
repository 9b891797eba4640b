/** Emits a client's `disconnect` when its first shard goes down, and `connect` when the last is back. */
import type { EventEmitter } from 'node:events'
import type { Timers } from '../io/io.ts'
import type { ClientEvents } from './api.ts'
import { StoreError } from './errors.ts'
import type { Failure } from './failures.ts'
import type { OutageObserver } from './outage.ts'

/** Listeners run in a task of their own, so that they cannot disturb a retry. */
export class ConnectionEvents implements OutageObserver {
  readonly #emitter: EventEmitter<ClientEvents>
  readonly #timers: Timers
  #downCount = 0

  constructor(emitter: EventEmitter<ClientEvents>, timers: Timers) {
    this.#emitter = emitter
    this.#timers = timers
  }

  get isListening(): boolean {
    return this.#emitter.listenerCount('disconnect') + this.#emitter.listenerCount('connect') > 0
  }

  onDown({ why }: Failure): void {
    if (this.#downCount++ > 0) return
    const error = new StoreError('unreachable', `the store is unavailable: ${why}`)
    this.#timers.soon(() => this.#emitter.emit('disconnect', error))
  }

  onUp(): void {
    if (--this.#downCount === 0) this.#timers.soon(() => this.#emitter.emit('connect'))
  }
}

/** Retains a process's recent log messages for `/v1/events` and the web page. */
import type { Clock } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import type { HttpRoute } from './routes.ts'

const EVENTS_MAX = 1_000
const TEXT_MAX = 1_000

export interface Event {
  /** Counted from 1 since the start of the process. */
  readonly number: number
  /** Unix milliseconds. */
  readonly atMs: number
  readonly level: 'info' | 'warn' | 'error'
  readonly text: string
}

export type EventKind = 'log' | 'audit'

/** Records each message and forwards it to another logger. */
export class EventLog implements Logger {
  readonly #logger: Logger
  readonly #clock: Clock
  /** Kept apart, so that neither kind displaces the other. */
  readonly #events: Record<EventKind, Event[]> = { log: [], audit: [] }
  #count = 0

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger
    this.#clock = clock
  }

  debug(fields: object, message: string): void {
    this.#logger.debug?.(fields, message)
  }

  info(fields: object, message: string): void {
    this.#add('info', fields, message)
    this.#logger.info(fields, message)
  }

  warn(fields: object, message: string): void {
    this.#add('warn', fields, message)
    this.#logger.warn(fields, message)
  }

  error(fields: object, message: string): void {
    this.#add('error', fields, message)
    this.#logger.error(fields, message)
  }

  /** The newest `limit` events after event `number`, oldest first. */
  after(number: number, limit: number, kinds: readonly EventKind[] = ['log']): readonly Event[] {
    return kinds
      .flatMap((kind) => this.#events[kind])
      .filter((event) => event.number > number)
      .sort((a, b) => a.number - b.number)
      .slice(-limit)
  }

  #add(level: Event['level'], fields: object, message: string): void {
    this.#count++
    const text = message.slice(0, TEXT_MAX)
    // Like the audit trail, a message that names keys is not for every user.
    const events = this.#events['audit' in fields || 'namesKeys' in fields ? 'audit' : 'log']
    events.push({ number: this.#count, atMs: this.#clock.wallMs(), level, text })
    if (events.length > EVENTS_MAX) events.shift()
  }
}

export function eventRoute(events: EventLog): HttpRoute {
  return {
    method: 'GET',
    path: '/v1/events',
    query: ['after', 'limit'],
    handle: (call) => {
      const after = Number(call.query.get('after') ?? 0)
      const limit = Number(call.query.get('limit') ?? EVENTS_MAX)
      if (!(after >= 0 && limit >= 1)) {
        return call.fail('invalid', 'after= must be an event number, and limit= at least 1')
      }
      const kinds: EventKind[] = call.mayReadAudit ? ['log', 'audit'] : ['log']
      call.json({ events: events.after(after, Math.min(limit, EVENTS_MAX), kinds) })
    },
  }
}

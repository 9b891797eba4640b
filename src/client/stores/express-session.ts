/** `raftcached/express-session`: a store for express-session. */
import session, { type SessionData } from 'express-session'
import { callBack, type Done, type SessionStoreOptions, StoredSessions } from './sessions.ts'

export class ExpressSessionStore extends session.Store {
  readonly #sessions: StoredSessions<SessionData>

  constructor(options: SessionStoreOptions) {
    super()
    this.#sessions = new StoredSessions(options)
  }

  override get(id: string, done: Done<SessionData | null>): void {
    callBack(this.#sessions.get(id), done)
  }

  override set(id: string, data: SessionData, done?: Done<void>): void {
    callBack(this.#sessions.set(id, data), done)
  }

  /** Extends a session that was used but not modified. */
  override touch(id: string, { cookie }: SessionData, done?: Done<unknown>): void {
    const sessions = this.#sessions
    const { maxAge } = cookie
    const ttlS = typeof maxAge === 'number' ? Math.max(1, Math.ceil(maxAge / 1_000)) : sessions.ttlS
    callBack(sessions.client.touch(sessions.keyOf(id), ttlS), done)
  }

  override destroy(id: string, done?: Done<void>): void {
    callBack(this.#sessions.destroy(id), done)
  }
}

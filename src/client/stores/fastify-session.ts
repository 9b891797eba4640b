/** `raftcached/fastify-session`: a store for @fastify/session. */
import {
  type CookieSession,
  callBack,
  type Done,
  type SessionStoreOptions,
  StoredSessions,
} from './sessions.ts'

interface StoredSession extends CookieSession {
  readonly __fastifySessionMetadata?: { readonly generation?: string }
}

export class FastifySessionStore {
  readonly #sessions: StoredSessions<StoredSession>

  constructor(options: SessionStoreOptions) {
    this.#sessions = new StoredSessions(options)
  }

  get<Session>(id: string, done: Done<Session | null>): void {
    callBack(this.#sessions.get(id) as Promise<Session | null>, done)
  }

  set(id: string, session: CookieSession, done: Done<void>): void {
    callBack(this.#sessions.set(id, session), done)
  }

  /** Keeps a request that is still running from bringing back a session that was ended or regenerated. */
  compareAndSet(id: string, generation: string, session: CookieSession, done: Done<unknown>): void {
    const sessions = this.#sessions
    const replace = (stored: StoredSession | null) => {
      if (stored && (stored.__fastifySessionMetadata?.generation ?? id) === generation)
        return session
      throw Object.assign(new Error('the session has ended or was regenerated'), { code: 'ENOENT' })
    }
    callBack(sessions.values.update(sessions.keyOf(id), replace, sessions.expiryOf(session)), done)
  }

  destroy(id: string, done: Done<void>): void {
    callBack(this.#sessions.destroy(id), done)
  }
}

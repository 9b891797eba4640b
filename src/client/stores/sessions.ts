/** What the stores for express-session and @fastify/session share. */
import type { Client, Values, WriteOptions } from '../api.ts'
import { StoreError } from '../errors.ts'
import { checkOptions } from '../option-names.ts'

export interface SessionStoreOptions {
  /** A client from `connect`. The store never closes it. */
  readonly client: Client
  /** Is put before each session's ID. Default: `session:`. */
  readonly prefix?: string | undefined
  /** The lifetime of a session whose cookie has no expiry, in seconds. Default: one day. */
  readonly ttl?: number | undefined
}

export interface CookieSession {
  readonly cookie?: { readonly expires?: Date | string | null | undefined }
}

/** A callback in the style of Node.js. */
export type Done<T> = (error: Error | null, result?: T) => void

const TTL_S = 24 * 3_600

export class StoredSessions<T extends CookieSession> {
  readonly client: Client
  readonly values: Values<T>
  readonly ttlS: number
  readonly #prefix: string

  constructor(options: SessionStoreOptions) {
    checkStoreOptions('session store', options)
    this.client = options.client
    this.values = options.client.json<T>()
    this.ttlS = options.ttl ?? TTL_S
    this.#prefix = options.prefix ?? 'session:'
  }

  keyOf(id: string): string {
    return this.#prefix + id
  }

  /** A session expires with its cookie. */
  expiryOf({ cookie }: T): WriteOptions {
    return cookie?.expires ? { expiresAt: new Date(cookie.expires) } : { expiresInS: this.ttlS }
  }

  get(id: string): Promise<T | null> {
    return this.values.get(this.keyOf(id))
  }

  set(id: string, session: T): Promise<void> {
    return this.values.set(this.keyOf(id), session, this.expiryOf(session))
  }

  async destroy(id: string): Promise<void> {
    await this.client.delete(this.keyOf(id))
  }
}

/** @throws StoreError `invalid` */
export function checkStoreOptions(store: string, options: { readonly client: Client }): void {
  if (typeof options?.client?.json !== 'function') {
    throw new StoreError(
      'invalid',
      `${store}: it needs a client: pass { client: await connect(...) }`,
    )
  }
  checkOptions(store, options)
}

/** Calls back outside the promise, so that the callback's exception is not taken for the store's. */
export function callBack<T>(promise: Promise<T>, done: Done<T> = () => {}): void {
  promise.then(
    (result) => queueMicrotask(() => done(null, result)),
    (error) => queueMicrotask(() => done(error)),
  )
}

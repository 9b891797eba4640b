/** `raftcached/keyv`: a storage adapter for Keyv 6. */
import { hash } from 'node:crypto'
import { EventEmitter } from 'node:events'
import type { Client, Values } from '../api.ts'
import { isLibraryKey } from '../requests.ts'
import { checkStoreOptions } from './sessions.ts'

export interface KeyvStoreOptions {
  /** A client from `connect`. The store never closes it. */
  readonly client: Client
}

interface KeyvEntry {
  readonly key: string
  readonly value: unknown
  readonly expires?: number | undefined
}

/** Leaves room for the client's prefix and the namespace. */
const PLAIN_KEY_BYTES_MAX = 150
const HASHED = '#'
const BATCH_KEYS = 1_000

export class KeyvStore extends EventEmitter {
  /** Keyv sets it. */
  namespace: string | undefined
  /** Tells Keyv that `set` takes a time, not a duration. */
  readonly capabilities = { expires: true }
  readonly #client: Client
  readonly #strings: Values<string>

  constructor(options: KeyvStoreOptions) {
    super()
    checkStoreOptions('Keyv store', options)
    this.#client = options.client
    this.#strings = options.client.strings()
  }

  async get(key: string): Promise<string | undefined> {
    return (await this.#strings.get(this.#keyOf(key))) ?? undefined
  }

  getMany(keys: string[]): Promise<(string | undefined)[]> {
    return Promise.all(keys.map((key) => this.get(key)))
  }

  async has(key: string): Promise<boolean> {
    return (await this.#client.ttl(this.#keyOf(key))) !== null
  }

  hasMany(keys: string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)))
  }

  /** @param value As Keyv has serialized it. @param expires In Unix milliseconds. */
  async set(key: string, value: unknown, expires?: number): Promise<boolean> {
    const expiresAt = expires === undefined ? undefined : new Date(expires)
    await this.#strings.set(this.#keyOf(key), value as string, { expiresAt })
    return true
  }

  setMany(entries: KeyvEntry[]): Promise<boolean[]> {
    return Promise.all(entries.map(({ key, value, expires }) => this.set(key, value, expires)))
  }

  delete(key: string): Promise<boolean> {
    return this.#client.delete(this.#keyOf(key))
  }

  deleteMany(keys: string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.delete(key)))
  }

  /** Deletes the keys of this namespace only. */
  async clear(): Promise<void> {
    const batch: string[] = []
    const deleteBatch = () => Promise.all(batch.splice(0).map((key) => this.#client.delete(key)))
    for await (const key of this.#client.keys({ prefix: this.#prefix })) {
      if (batch.push(key) === BATCH_KEYS) await deleteBatch()
    }
    await deleteBatch()
  }

  /** A namespace is encoded, so that none is the beginning of another. */
  get #prefix(): string {
    return `keyv:${encodeURIComponent(this.namespace ?? '')}:`
  }

  /** Keyv allows any string, such as a long URL. */
  #keyOf(key: string): string {
    const isPlain =
      isLibraryKey(key) && Buffer.byteLength(key) <= PLAIN_KEY_BYTES_MAX && !key.startsWith(HASHED)
    return this.#prefix + (isPlain ? key : HASHED + hash('sha256', key, 'base64url'))
  }
}

/** An in-memory implementation of `Client`, with failure injection for writes. */
import { EventEmitter } from 'node:events'
import type {
  CallOptions,
  Change,
  Client,
  ClientEvents,
  Item,
  ReadOptions,
  Value,
  WriteOptions,
} from '../../../../src/client/api.ts'
import { INSPECT, type Inspector, type ItemState } from '../../../../src/client/inspect.ts'

interface StoredItem extends Item {
  readonly expiresInS: number
  readonly expiresAt?: Date | undefined
}

function unsupported(): never {
  throw new Error('the fake client does not have this call')
}

export class FakeClient extends EventEmitter<ClientEvents> implements Client, Inspector {
  readonly items = new Map<string, StoredItem>()
  /** The options of each read. */
  readonly reads: ReadOptions[] = []
  /** Called before each write. Throw from it to fail the write. */
  onWrite: (key: string, options: CallOptions) => Promise<void> | void = () => {}
  /** The keys whose items are locks. */
  locks = new Set<string>()
  #unique = 0n

  async [INSPECT](key: string): Promise<ItemState | null> {
    const item = this.items.get(key)
    if (!item) return null
    return { casUnique: item.casUnique, isLock: this.locks.has(key) }
  }

  get(key: string, options?: ReadOptions): Promise<Buffer | null>
  get(keys: readonly string[], options?: ReadOptions): Promise<Map<string, Buffer>>
  async get(
    asked: string | readonly string[],
    options: ReadOptions = {},
  ): Promise<Buffer | null | Map<string, Buffer>> {
    this.reads.push(options)
    if (typeof asked === 'string') return this.items.get(asked)?.value ?? null
    const found = await this.gets(asked)
    return new Map([...found].map(([key, { value }]) => [key, value]))
  }

  gets(key: string): Promise<Item | null>
  gets(keys: readonly string[]): Promise<Map<string, Item>>
  async gets(asked: string | readonly string[]): Promise<Item | null | Map<string, Item>> {
    if (typeof asked === 'string') return this.items.get(asked) ?? null
    const keys = asked.filter((key) => this.items.has(key))
    return new Map(keys.map((key) => [key, this.items.get(key) as Item]))
  }

  async set(key: string, value: Value, options: WriteOptions = {}): Promise<void> {
    await this.onWrite(key, options)
    const { flags = 0, expiresInS = 0, expiresAt } = options
    const bytes = Buffer.from(value as string)
    this.items.set(key, {
      value: bytes,
      flags,
      expiresInS,
      expiresAt,
      casUnique: ++this.#unique,
    })
  }

  async add(key: string, value: Value, options?: WriteOptions): Promise<boolean> {
    return !this.items.has(key) && this.set(key, value, options).then(() => true)
  }

  async replace(key: string, value: Value, options?: WriteOptions): Promise<boolean> {
    return this.items.has(key) && this.set(key, value, options).then(() => true)
  }

  append(key: string, value: Value): Promise<boolean> {
    return this.#change(key, (old) => Buffer.concat([old, Buffer.from(value as string)]))
  }

  prepend(key: string, value: Value): Promise<boolean> {
    return this.#change(key, (old) => Buffer.concat([Buffer.from(value as string), old]))
  }

  async cas(key: string, value: Value, casUnique: bigint, options?: WriteOptions) {
    const item = this.items.get(key)
    if (!item) return 'notFound' as const
    if (item.casUnique !== casUnique) return 'exists' as const
    await this.set(key, value, options)
    return 'stored' as const
  }

  async delete(key: string): Promise<boolean> {
    return this.items.delete(key)
  }

  incr(key: string, by: number | bigint = 1): Promise<bigint> {
    return this.#count(key, BigInt(by)) as Promise<bigint>
  }

  decr(key: string, by: number | bigint = 1): Promise<bigint> {
    return this.#count(key, -BigInt(by)) as Promise<bigint>
  }

  async touch(key: string, expiresInS: number): Promise<boolean> {
    const item = this.items.get(key)
    if (item) this.items.set(key, { ...item, expiresInS })
    return item !== undefined
  }

  async update(key: string, change: Change, options?: WriteOptions): Promise<Buffer | null> {
    const wanted = await change(await this.get(key))
    if (wanted === null) await this.delete(key)
    else if (wanted !== undefined) await this.set(key, wanted, options)
    return this.get(key)
  }

  async flushAll(): Promise<void> {
    this.items.clear()
  }

  async stats(about?: string): Promise<Map<string, string>> {
    return new Map([
      ['about', about ?? 'all'],
      ['curr_items', String(this.items.size)],
    ])
  }

  readonly strings = unsupported
  readonly json = unsupported
  readonly getOrSet = unsupported
  readonly watch = unsupported
  readonly lock = unsupported
  readonly keys = unsupported
  readonly ttl = unsupported
  readonly getAndTouch = unsupported
  readonly [Symbol.asyncDispose] = unsupported

  async close(): Promise<void> {}

  put(key: string, value: Value, options?: WriteOptions): Promise<void> {
    return this.set(key, value, options)
  }

  finalize(): Promise<void> {
    return this.close()
  }

  async #change(key: string, change: (old: Buffer) => Buffer): Promise<boolean> {
    const item = this.items.get(key)
    if (item) await this.set(key, change(item.value))
    return item !== undefined
  }

  async #count(key: string, by: bigint): Promise<bigint | null> {
    const item = this.items.get(key)
    if (!item) return null
    const sum = BigInt(String(item.value)) + by
    await this.set(key, String(sum < 0n ? 0n : sum))
    return sum < 0n ? 0n : sum
  }
}

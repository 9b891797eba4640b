/** Implements `strings` and `json`: the calls of a client that carry values, with a conversion. */
import type {
  Change,
  Compute,
  Item,
  KeyWatchOptions,
  ReadOptions,
  Value,
  Values,
  WatchEvent,
  WatchedItem,
  WriteOptions,
} from './api.ts'
import { StoreError } from './errors.ts'
import { shownKey } from './requests.ts'

/** Both functions may throw a StoreError. */
export interface Codec<T> {
  encode(value: T, key: string): Value
  decode(bytes: Buffer, key: string): T
}

export const STRINGS: Codec<string> = {
  encode: (value) => value,
  decode: (bytes) => bytes.toString(),
}

/** Its messages never quote a value, which may be secret. */
export const JSON_VALUES: Codec<unknown> = {
  encode(value, key) {
    const refusal = (what: string) =>
      new StoreError(
        'invalid',
        `${nameOf(key)} cannot be stored as JSON: ${what}: convert it first`,
      )
    let text: string | undefined
    try {
      text = JSON.stringify(value)
    } catch (error) {
      throw refusal(String((error as Error).message).split('\n')[0] as string)
    }
    if (text === undefined) throw refusal(`its type is ${typeof value}`)
    return text
  },
  decode(bytes, key) {
    try {
      return JSON.parse(bytes.toString())
    } catch {
      const advice = 'read it without json(), or overwrite it'
      throw new StoreError('notJson', `${nameOf(key)} is not JSON: ${advice}`)
    }
  },
}

function nameOf(key: string): string {
  return `the value of ${shownKey(key)}`
}

type Write = WriteOptions | number
type Keys = string | readonly string[]

/** A method passes its surplus arguments on, so that the client rejects them. */
export class TypedValues<T> implements Values<T> {
  readonly #bytes: Values<Value, Buffer>
  readonly #codec: Codec<T>

  constructor(bytes: Values<Value, Buffer>, codec: Codec<T>) {
    this.#bytes = bytes
    this.#codec = codec
  }

  get(key: string, options?: ReadOptions): Promise<T | null>
  get(keys: readonly string[], options?: ReadOptions): Promise<Map<string, T>>
  async get(keys: Keys, options?: ReadOptions) {
    if (typeof keys === 'string') return this.#value(await this.#bytes.get(keys, options), keys)
    const found = await this.#bytes.get(keys, options)
    return new Map([...found].map(([key, bytes]) => [key, this.#codec.decode(bytes, key)]))
  }

  gets(key: string, options?: ReadOptions): Promise<Item<T> | null>
  gets(keys: readonly string[], options?: ReadOptions): Promise<Map<string, Item<T>>>
  async gets(keys: Keys, options?: ReadOptions) {
    if (typeof keys === 'string') {
      const item = await this.#bytes.gets(keys, options)
      return item && this.#item(item, keys)
    }
    const found = await this.#bytes.gets(keys, options)
    return new Map([...found].map(([key, item]) => [key, this.#item(item, key)]))
  }

  async set(key: string, value: T, ...options: [Write?]) {
    return this.#bytes.set(key, this.#codec.encode(value, key), ...options)
  }

  async add(key: string, value: T, ...options: [Write?]) {
    return this.#bytes.add(key, this.#codec.encode(value, key), ...options)
  }

  async replace(key: string, value: T, ...options: [Write?]) {
    return this.#bytes.replace(key, this.#codec.encode(value, key), ...options)
  }

  async cas(key: string, value: T, casUnique: bigint, ...options: [Write?]) {
    return this.#bytes.cas(key, this.#codec.encode(value, key), casUnique, ...options)
  }

  async getAndTouch(key: string, ...rest: [expiresInS: number, options?: ReadOptions]) {
    const bytes = await this.#bytes.getAndTouch(key, ...rest)
    try {
      return this.#value(bytes, key)
    } catch (error) {
      throw new StoreError('notJson', `${(error as Error).message}; its expiry was changed`, false)
    }
  }

  async update(key: string, change: Change<T, T>, ...options: [Write?]) {
    const changeBytes: Change = async (bytes) => {
      const value = await change(this.#value(bytes, key))
      if (value === undefined) return undefined
      return value === null ? null : this.#codec.encode(value, key)
    }
    return this.#value(await this.#bytes.update(key, changeBytes, ...options), key)
  }

  async getOrSet(key: string, compute: Compute<T>, ...options: [Write?]) {
    const computeBytes = async () => this.#codec.encode(await compute(), key)
    return this.#codec.decode(await this.#bytes.getOrSet(key, computeBytes, ...options), key)
  }

  watch(key: string, options?: KeyWatchOptions): AsyncIterableIterator<WatchedItem<T> | null>
  watch(
    keys: { readonly prefix: string },
    options?: KeyWatchOptions,
  ): AsyncIterableIterator<WatchEvent<T>>
  watch(what: string | { readonly prefix: string }, options?: KeyWatchOptions) {
    if (typeof what === 'string') {
      return mapped(this.#bytes.watch(what, options), (item) => item && this.#item(item, what))
    }
    return mapped(this.#bytes.watch(what, options), (event): WatchEvent<T> => {
      return event.type === 'put' ? { ...event, item: this.#item(event.item, event.key) } : event
    })
  }

  #value(bytes: Buffer | null, key: string): T | null {
    return bytes && this.#codec.decode(bytes, key)
  }

  #item<I extends Item>(item: I, key: string): Omit<I, 'value'> & { value: T } {
    return { ...item, value: this.#codec.decode(item.value, key) }
  }
}

/** Unlike a generator's, its `return` also ends a `next` that is waiting. */
function mapped<A, B>(
  source: AsyncIterableIterator<A>,
  convert: (value: A) => B,
): AsyncIterableIterator<B> {
  const end = async () => {
    await source.return?.()
    return { done: true, value: undefined } as const
  }
  return {
    async next() {
      const step = await source.next()
      try {
        return step.done ? step : { done: false, value: convert(step.value) }
      } catch (error) {
        await end()
        throw error
      }
    },
    return: end,
    [Symbol.asyncIterator]() {
      return this
    },
  }
}

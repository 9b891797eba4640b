/** Stores and checks many items at a loopback port. A value is its key, padded with dots. */
import { expect } from 'vitest'
import { TextClient } from './text-client.ts'

/** The IDs have the form of Django's and PHP's session IDs. */
export function keysOf(prefix: string, count: number, first = 0): string[] {
  return Array.from({ length: count }, (_, at) => prefix + `${first + at}`.padStart(32, 'a'))
}

export async function withClient<T>(
  port: number,
  use: (client: TextClient) => Promise<T>,
): Promise<T> {
  const client = await TextClient.open(port)
  return use(client).finally(() => client.close())
}

/** @returns the distinct replies. */
export function tryItems(port: number, keys: readonly string[], bytes = 100): Promise<string[]> {
  return withClient(port, async (client) => {
    const set = (key: string) =>
      new Promise<string>((resolve) => {
        const text = `set ${key} 0 0 ${bytes}\r\n${key.padEnd(bytes, '.')}\r\n`
        client.send([{ text, onReply: (reply) => resolve(reply?.line ?? 'CLOSED') }])
      })
    return [...new Set(await Promise.all(keys.map(set)))]
  })
}

export async function storeItems(
  port: number,
  keys: readonly string[],
  bytes?: number,
): Promise<void> {
  expect(await tryItems(port, keys, bytes)).toEqual(['STORED'])
}

/** The keys that are absent, or have another value. */
export async function missingItems(port: number, keys: readonly string[]): Promise<string[]> {
  const found = await withClient(port, (client) => client.get(keys))
  return keys.filter((key) => !found.get(key)?.startsWith(key))
}

export async function flush(port: number): Promise<void> {
  expect(await withClient(port, (client) => client.request('flush_all\r\n'))).toBe('OK')
}

/** The clients of raftcached: plain memcached connections, and the library. */
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Library from '../../src/client/client.ts'
import { TextClient } from '../../test/support/text-client.ts'
import type { Endpoint } from '../load/job.ts'
import { type Client, VALUE } from './system.ts'

const TIMEOUT_MS = 10_000

/** Connects on demand. */
export function textClient({ host, port }: Endpoint): Client {
  let connection: TextClient | null = null
  const use = async <T>(request: (open: TextClient) => Promise<T>): Promise<T> => {
    if (connection?.isClosed !== false)
      connection = await TextClient.connect(port, host, TIMEOUT_MS)
    if (!connection) throw new Error('cannot connect')
    const timer = setTimeout(() => connection?.close(), TIMEOUT_MS)
    return request(connection).finally(() => clearTimeout(timer))
  }
  return {
    async set(key) {
      const reply = await use((open) => open.set(key, VALUE))
      if (reply !== 'STORED') throw new Error(reply)
    },
    has: async (key) => (await use((open) => open.get([key]))).has(key),
    close: () => connection?.close(),
  }
}

/** @param build The directory whose library is loaded. */
export async function connectLibrary(
  build: string,
  target: Parameters<typeof Library.connect>[0],
): Promise<Library.Client> {
  const path = resolve(build, 'dist/src/client/client.js')
  const { connect }: typeof Library = await import(pathToFileURL(path).href)
  return connect(target)
}

/** The library's client is shared and outlives the trials, as in an application. */
export function libraryClient(shared: Library.Client): Client {
  return {
    set: (key) => shared.set(key, VALUE),
    has: async (key) => (await shared.get(key)) !== null,
    close: () => {},
  }
}

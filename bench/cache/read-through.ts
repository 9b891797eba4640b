/** Replays a workload as a read-through cache: it reads keys, and stores those that are missing. */
import { hashOf } from '../../src/protocol/key-hash.ts'
import type { Endpoint } from '../load/job.ts'
import { Connection, setRequest } from './connection.ts'
import type { Workload } from './workloads.ts'

/** Requests in flight. Within a batch, a key misses at most once. */
const BATCH = 100
const PREFIX = 'key:'

export interface Misses {
  readonly missCount: number
  /** The error replies. */
  readonly errors: readonly string[]
}

/**
 * Like a client library, it hashes each key to a server, and skips a server that it has lost.
 * @param halfway Called once, while requests are in flight.
 */
export async function readThrough(
  endpoints: readonly Endpoint[],
  { keys, valueBytesOf }: Workload,
  valueBytes: number,
  halfway?: () => Promise<void>,
): Promise<Misses> {
  const connections = endpoints.map((endpoint) => new Connection(endpoint))
  const valueFor = (name: string) =>
    'v'.repeat(valueBytesOf?.(Number(name.slice(PREFIX.length))) ?? valueBytes)
  const errors: string[] = []
  let missCount = 0

  /** @returns the keys whose reply is `wanted`. */
  async function ask(names: string[], request: (key: string) => string, wanted: string) {
    const live = connections.filter(({ isClosed }) => !isClosed)
    if (live.length === 0) throw new Error('all servers have closed their connections')
    const found = live.map(async (connection, at): Promise<string[]> => {
      const own = names.filter((key) => hashOf(key) % live.length === at)
      const replies = await connection.ask(own.map(request))
      if (!replies) return ask(own, request, wanted)
      errors.push(...replies.filter((reply) => reply.includes('ERROR')))
      return own.filter((_, index) => replies[index] === wanted)
    })
    return (await Promise.all(found)).flat()
  }

  const middle = BATCH * Math.floor(keys.length / BATCH / 2)
  let interruption: Promise<void> | undefined
  for (let at = 0; at < keys.length; at += BATCH) {
    if (at === middle) interruption = halfway?.()
    const names = Array.from(keys.subarray(at, at + BATCH), (key) => `${PREFIX}${key}`)
    // Without `v`, the reply has no value. The item counts as read all the same.
    const missing = [...new Set(await ask(names, (key) => `mg ${key}\r\n`, 'EN'))]
    missCount += missing.length
    await ask(missing, (key) => setRequest(key, valueFor(key)), 'STORED')
  }
  await interruption
  for (const connection of connections) connection.close()
  return { missCount, errors }
}

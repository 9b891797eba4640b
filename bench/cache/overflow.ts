/** Overwrites and evicts the items of a full cache as fast as it accepts writes. */
import type { System } from '../systems/system.ts'
import { Connection, redisRequest, setRequest } from './connection.ts'
import { randomSequence } from './workloads.ts'

const CLIENTS = 50
/** The limits of a client's batch, which always has at least one request. */
const BATCH_COUNT = 16
const BATCH_BYTES = 16 * 1024
/** The writes add up to this multiple of the memory limit. */
export const OVERFLOW = 10
/** The keys would take this multiple of the memory limit, so about half of the writes evict. */
const KEYS_OVERFLOW = 2
/** What an item takes besides its value. */
export const ITEM_BYTES = 60

/** Value sizes are spread evenly over the orders of magnitude between these. */
export interface Sizes {
  readonly min: number
  readonly max: number
}

export interface Overflow {
  readonly writesPerSecond: number
  readonly longestWaitMs: number
  readonly errors: readonly string[]
}

/** @param onHalfway Called once half of the writes have been sent. */
export async function overflow(
  system: System,
  limitBytes: number,
  { min, max }: Sizes,
  onHalfway = (): void => {},
): Promise<Overflow> {
  const endpoints = system.endpoints()
  const connections = Array.from({ length: CLIENTS }, (_, at) => {
    return new Connection(endpoints[at % endpoints.length] ?? { host: '', port: 0 })
  })
  const [request, stored] =
    system.protocol === 'redis' ? [redisRequest, '+OK'] : [setRequest, 'STORED']
  const meanBytes = ITEM_BYTES + (min === max ? min : (max - min) / Math.log(max / min))
  const keyCount = (KEYS_OVERFLOW * limitBytes) / meanBytes
  const totalCount = Math.ceil((OVERFLOW * limitBytes) / meanBytes)
  const random = randomSequence()
  const filler = 'v'.repeat(max)
  const errors: string[] = []
  let [count, longestWaitMs] = [0, 0]

  async function write(connection: Connection): Promise<void> {
    while (count < totalCount) {
      const requests: string[] = []
      for (let bytes = 0; bytes < BATCH_BYTES && requests.length < BATCH_COUNT;) {
        const value = filler.slice(0, Math.round(min * (max / min) ** random()))
        requests.push(request(`key:${Math.floor(random() * keyCount)}`, value))
        bytes += value.length
        if (++count === totalCount >> 1) onHalfway()
      }
      const sentMs = performance.now()
      const replies = await connection.ask(requests)
      if (!replies) throw new Error('a server has closed its connection')
      longestWaitMs = Math.max(longestWaitMs, performance.now() - sentMs)
      errors.push(...replies.filter((reply) => reply !== stored))
    }
  }

  const startMs = performance.now()
  try {
    await Promise.all(connections.map(write))
  } finally {
    for (const connection of connections) connection.close()
  }
  return { writesPerSecond: (1_000 * count) / (performance.now() - startMs), longestWaitMs, errors }
}

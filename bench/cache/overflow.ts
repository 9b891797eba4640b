/** Writes new keys to a cluster as fast as it accepts them, and samples its resident memory. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { ServerProcess, TestCluster } from '../../test/support/cluster.ts'
import { rssOf } from '../measure.ts'
import { Connection, setRequest } from './connection.ts'
import { randomSequence } from './workloads.ts'

/** Batches in flight on each server's connection, and the limits of a batch. */
const WRITERS = 4
const BATCH_COUNT = 100
const BATCH_BYTES = 256 * 1024
const SAMPLE_MS = 50

/** Value sizes are spread evenly over the orders of magnitude between these. */
export interface Sizes {
  readonly min: number
  readonly max: number
}

export interface Overflow {
  readonly writesPerSecond: number
  readonly errors: readonly string[]
  /** Resident memory of a server in the second half: the median between snapshots, and the peak. */
  readonly residentBytes: number
  readonly peakBytes: number
}

export async function overflow(
  { servers }: TestCluster,
  totalBytes: number,
  { min, max }: Sizes,
): Promise<Overflow> {
  const connections = servers.map(({ cport }) => new Connection({ host: '127.0.0.1', port: cport }))
  const random = randomSequence()
  const filler = 'v'.repeat(max)
  const errors: string[] = []
  const samples: number[] = []
  let [count, bytes, peakBytes] = [0, 0, 0]

  async function write(connection: Connection): Promise<void> {
    while (bytes < totalBytes) {
      const requests: string[] = []
      for (const end = bytes + BATCH_BYTES; bytes < end && requests.length < BATCH_COUNT; ) {
        const value = filler.slice(0, Math.round(min * (max / min) ** random()))
        const request = setRequest(`key:${count++}`, value)
        bytes += request.length
        requests.push(request)
      }
      const replies = await connection.ask(requests)
      if (!replies) throw new Error('a server has closed its connection')
      errors.push(...replies.filter((reply) => reply !== 'STORED'))
    }
  }

  const sampler = setInterval(() => {
    for (const server of servers) {
      const residentBytes = rssOf(server)
      peakBytes = Math.max(peakBytes, residentBytes)
      if (bytes > totalBytes / 2 && !isWritingSnapshot(server)) samples.push(residentBytes)
    }
  }, SAMPLE_MS)
  const startMs = performance.now()
  try {
    await Promise.all(
      connections.flatMap((each) => Array.from({ length: WRITERS }, () => write(each))),
    )
  } finally {
    clearInterval(sampler)
    for (const connection of connections) connection.close()
  }
  const writesPerSecond = (1_000 * count) / (performance.now() - startMs)
  const residentBytes = samples.sort((a, b) => a - b)[samples.length >> 1] ?? peakBytes
  return { writesPerSecond, errors, residentBytes, peakBytes }
}

function isWritingSnapshot({ directory }: ServerProcess): boolean {
  return existsSync(join(directory, 'groups', '0', 'keystore.tmp'))
}

/**
 * Many keys are listed by prefix while a client writes, and the server holds no memory for the
 * list. The write latencies are printed.
 */
import { afterAll, beforeAll, expect } from 'vitest'
import { fill, rssOf } from '../../../bench/measure.ts'
import type { ServerProcess } from '../../support/cluster.ts'
import { HttpCluster } from '../../support/http/cluster.ts'
import { HAS_LONG_TESTS, longTest } from '../../support/long.ts'
import { TextClient } from '../../support/text-client.ts'

const KEYS = process.env.LONG ? 3_000_000 : 1_300_000
/** `key-12` and all that begin so. */
const MATCHING = 111_111
const MIB = 1024 * 1024
const FILL_MS = 300_000

let http: HttpCluster
let leader: ServerProcess

beforeAll(async () => {
  if (!HAS_LONG_TESTS) return
  http = await HttpCluster.start()
  leader = await http.cluster.leader()
  await fill(leader, { keyCount: KEYS, valueBytes: 10 })
}, FILL_MS)

afterAll(() => http?.cluster.stop())

/** Writes one after the other until `end` resolves. @returns the times, in order of length. */
async function writeUntil(end: Promise<unknown>): Promise<number[]> {
  const client = await TextClient.connect(leader.cport)
  let isOver = false
  void end.then(() => {
    isOver = true
  })
  const times: number[] = []
  for (let at = 0; !isOver; at++) {
    const startMs = performance.now()
    await client?.set(`written-${at % 1_000}`, 'v')
    times.push(performance.now() - startMs)
  }
  client?.close()
  return times.sort((a, b) => a - b)
}

async function listAll(prefix: string): Promise<number> {
  let count = 0
  for (let after = ''; ;) {
    const query = `prefix=${prefix}&limit=1000&after=${after}`
    const response = await fetch(`http://127.0.0.1:${http.portOf(leader)}/v1/keys?${query}`)
    const { keys, next } = (await response.json()) as { keys: unknown[]; next: string | null }
    count += keys.length
    if (next === null) return count
    after = next
  }
}

function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.floor(sorted.length * share)] ?? 0
}

longTest(
  'keys are listed among millions in bounded memory while a client writes',
  async () => {
    const before = await writeUntil(new Promise((resolve) => setTimeout(resolve, 10_000)))
    const bytes = rssOf(leader)
    const listed = listAll('key-12')
    const during = await writeUntil(listed)
    expect(await listed).toBe(MATCHING)
    const shares = [0.5, 0.95, 0.99, 0.999]
    const [were, are] = [before, during].map((times) =>
      shares.map((share) => quantile(times, share)),
    )
    const grownMiB = (rssOf(leader) - bytes) / MIB
    const text = (times: number[] = []) => times.map((ms) => ms.toFixed(1)).join(', ')
    process.stdout.write(
      `writes, ms at 50, 95, 99 and 99.9 %: ${text(were)}; during the list: ${text(are)}; ` +
        `${during.length} writes, grown by ${grownMiB.toFixed(0)} MiB\n`,
    )
    expect(grownMiB).toBeLessThan(KEYS / 30_000)
  },
  FILL_MS,
)

/** Each forwarded write is applied once and gets its outcome, although leaders are killed. */
import { expect, test } from 'vitest'
import type { WriteOutcome } from '../../src/server/peers/peer-outcomes.ts'
import { ClientState, waiterOf } from '../../src/server/requests/writes.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

const CLIENTS = 8
const DEATHS = process.env.LONG ? 40 : 4

/** Counts up, one request after the other, and appends a piece each time. */
class Counter {
  readonly key: string
  readonly #cluster: SmallCluster
  readonly #server: ServerProcess
  readonly #client = new ClientState()
  count = 0
  readonly errors: WriteOutcome[] = []
  isStopped = false

  constructor(cluster: SmallCluster, server: ServerProcess, key: string) {
    this.#cluster = cluster
    this.#server = server
    this.key = key
  }

  next(): void {
    if (this.isStopped) return
    const isAppend = this.count % 2 === 1
    const piece = `${this.count};`
    const command = isAppend
      ? `append ${this.key}-list 0 0 ${piece.length} vivify=0\r\n${piece}\r\n`
      : `incr ${this.key} 1 vivify=0 initial=1\r\n`
    const done = (outcome: WriteOutcome) => {
      const expected = isAppend ? 'STORED' : String(this.count / 2 + 1)
      if (outcome.kind !== 'applied' || outcome.reply !== expected) this.errors.push(outcome)
      this.count++
      this.#cluster.world.after(this.#cluster.world.between(0.1, 5), () => this.next())
    }
    this.#server.replica?.write(Buffer.from(command), waiterOf(this.#client, done))
  }
}

test('sessions survive leaders that die while followers forward to them', async () => {
  const cluster = await new SmallCluster(() => {}, {
    requestTimeoutMs: 20_000,
    segmentBytes: 4_000,
  }).ready(3_000)
  for (let death = 0; death < DEATHS; death++) {
    const { leader } = cluster
    if (!leader) throw new Error('nobody leads')
    const others = cluster.servers.filter((server) => server !== leader)
    const counters = Array.from({ length: CLIENTS }, (_, at) => {
      return new Counter(cluster, others[at % 2] as ServerProcess, `n${death}x${at}`)
    })
    for (const counter of counters) counter.next()
    await cluster.pass(200)
    leader.kill(500)
    await cluster.pass(4_000)
    for (const counter of counters) counter.isStopped = true
    await cluster.pass(1_000)
    for (const { key, count, errors } of counters) {
      expect(errors).toEqual([])
      expect(count).toBeGreaterThan(100)
      const machine = (cluster.leader as ServerProcess).replica?.machine
      expect(machine?.get(key)?.value.toString()).toBe(String(Math.ceil(count / 2)))
      const pieces = Array.from({ length: Math.floor(count / 2) }, (_, at) => `${2 * at + 1};`)
      expect(machine?.get(`${key}-list`)?.value.toString()).toBe(pieces.join(''))
    }
  }
})

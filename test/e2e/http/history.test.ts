/**
 * Clients over HTTP and programs on the library use the same keys while leaders are killed with -9: what
 * all of them saw together could have been seen at a single copy. One leader dies; with LONG=1 ten.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Client } from '../../../src/client/api.ts'
import { connect } from '../../../src/client/client.ts'
import { Registers } from '../../support/client-registers.ts'
import { eventually } from '../../support/eventually.ts'
import { HttpCluster } from '../../support/http/cluster.ts'
import { HttpStoreClient } from '../../support/http/store-client.ts'
import { ClientHistory, RecordedClient } from '../../support/recorded-client.ts'

const KILLS = process.env.LONG ? 10 : 1
/** Of each kind. */
const CLIENTS = 6
/** Before a death, and after it. */
const WORK_MS = process.env.LONG ? 5_000 : 1_500
/** So many calls of each kind succeed meanwhile at least, or it takes longer. */
const OPERATIONS = 20

let served: HttpCluster

beforeAll(async () => {
  served = await HttpCluster.start()
})

afterAll(() => served?.cluster.stop())

test(`with ${KILLS} leaders killed, the history of both protocols is linearizable`, {
  timeout: 120_000 + 60_000 * KILLS,
}, async ({ onTestFailed }) => {
  const { cluster } = served
  onTestFailed(() => console.error(cluster.log.slice(-8_000)))
  const history = new ClientHistory()
  const registers = new Registers()
  const ports = cluster.servers.map((server) => served.portOf(server))
  const overHttp = Array.from({ length: CLIENTS }, (_, at) => new HttpStoreClient(ports, at))
  const library = await connect(`127.0.0.1:${cluster.lbcport}`)
  let isOver = false
  let [httpCount, libraryCount] = [0, 0]

  const work = async (client: Client, name: string, count: () => void) => {
    const recorded = new RecordedClient(client, history, name)
    /** Seen just now, so that a cas has a chance. */
    let seen: { key: string; unique: string } | null = null
    for (let n = 0; !isOver; n++) {
      await delay(10 * Math.random())
      const key: string = seen?.key ?? registers.take()
      const reply = await recorded.do(key, registers.draw(key, `${name}-${n}`, seen?.unique))
      if (reply) count()
      seen = reply?.unique === undefined ? null : { key, unique: reply.unique }
    }
  }
  const someMore = async (what: string) => {
    const [http, others] = [httpCount + OPERATIONS, libraryCount + OPERATIONS]
    await delay(WORK_MS)
    await eventually(what, () => httpCount >= http && libraryCount >= others, 60_000)
  }

  const working = overHttp.flatMap((client, at) => [
    work(client as unknown as Client, `http${at}`, () => void httpCount++),
    work(library, `library${at}`, () => void libraryCount++),
  ])
  for (let kill = 0; kill < KILLS; kill++) {
    await someMore('calls that succeed')
    const leader = await cluster.leader()
    await cluster.killServer(leader)
    await someMore('calls that succeed without the server that was killed')
    if (kill + 1 === KILLS) break
    served.startServer(leader)
    await cluster.ready(30_000)
  }
  isOver = true
  await Promise.all(working)
  for (const client of overHttp) client.close()
  await library.close()
  console.log(
    `${KILLS} leaders killed: ${httpCount} operations over HTTP, ${libraryCount} of the library; ` +
      `failures: ${history.describeFailures()}`,
  )

  const { violations, decidedCount, undecidedCount } = history.check()
  expect.soft(violations).toEqual([])
  // A search that takes too long is given up.
  expect.soft(decidedCount).toBeGreaterThan(9 * undecidedCount)
})

/** The resident memory of a proxy with 1,000 connections that all send requests. */
import { readFileSync } from 'node:fs'
import { expect, onTestFinished } from 'vitest'
import { TestCluster } from '../support/cluster.ts'
import { longTest } from '../support/long.ts'
import { kill } from '../support/processes.ts'
import { startProxy } from '../support/proxy.ts'
import { TextClient } from '../support/text-client.ts'

const CONNECTIONS = 1_000
const ROUNDS = 100
const RESIDENT_MIB_MAX = 150

longTest(
  'a proxy stays under 150 MiB with 1,000 active connections',
  async () => {
    const cluster = await TestCluster.start()
    onTestFinished(() => cluster.stop())
    const proxy = await startProxy(cluster)
    onTestFinished(() => kill(proxy.process))
    const peakMiB = () => {
      const status = readFileSync(`/proc/${proxy.process.pid}/status`, 'utf8')
      return Math.round(Number(/^VmHWM:\s*(\d+)/m.exec(status)?.[1]) / 1024)
    }
    const idleMiB = peakMiB()
    const clients: TextClient[] = []
    while (clients.length < CONNECTIONS)
      clients.push((await TextClient.connect(proxy.port)) as TextClient)
    await Promise.all(
      clients.map(async (client, at) => {
        const key = `key-${at}`
        // An overloaded machine makes requests time out. Those rounds do not count.
        for (let round = 0; round < ROUNDS && !client.isClosed;) {
          const value = String(round).padEnd(100, '.')
          await client.set(key, value)
          const found = await client.get([key]).catch(() => null)
          if (found?.get(key) === value) round++
        }
      }),
    )
    console.log(`resident: ${idleMiB} MiB idle, at most ${peakMiB()} MiB under load`)
    expect(clients.filter(({ isClosed }) => isClosed)).toEqual([])
    expect(peakMiB()).toBeLessThan(RESIDENT_MIB_MAX)
    for (const client of clients) client.close()
  },
  200_000,
)

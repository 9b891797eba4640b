/** Long pipelines for keys of all shards get the expected replies under faults. */

import { expect, test } from 'vitest'
import { Pipeline } from '../harness/clients/sharded-pipeline.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { faultsFor, USUAL_FAULTS } from '../harness/faults/scenario-faults.ts'
import type { FaultName } from '../harness/faults/table.ts'

const SPARED: readonly FaultName[] = ['kill all', 'power loss of all', 'client streams break']
const FAULTS = USUAL_FAULTS.filter((name) => !SPARED.includes(name))

test.each(chosenSeeds(2))(
  'long pipelines across shards get the expected replies under faults: seed %d',
  async (seed) => {
    const isLittle = seed % 4 === 3
    const cluster = new SmallCluster(
      () => {},
      isLittle ? { clientMemoryBytes: 1024 * 1024 } : {},
      seed,
      2 + (seed % 2),
    )
    const { world } = cluster
    await cluster.settle()
    if (seed % 3 === 0) await cluster.ask('read-mode lease\r\n')
    await cluster.pass(3_000)
    const isLarge = seed % 5 === 4
    const clients = Array.from(
      { length: isLittle ? 12 : 4 },
      (_, at) =>
        new Pipeline(cluster, `c${at}`, {
          keyCount: world.pick([3, 30, 600]),
          valueBytesMax: isLarge ? 300_000 : 5_000,
          // Both at once would be hundreds of megabytes.
          ...world.pick([
            { burstMax: 3, getKeysMax: 700 },
            { burstMax: 30, getKeysMax: 100 },
            { burstMax: 400, getKeysMax: 5 },
          ]),
          restMsMax: 500,
          vanishChance: seed % 2 === 0 ? 0 : 0.02,
        }),
    )
    const names = clients.map((_, at) => `c${at}`)
    const faults = faultsFor(cluster, names)
    const isCalm = seed % 2 === 0
    for (let round = 0; round < 3; round++) {
      await cluster.pass(world.between(500, 4_000))
      if (!isCalm) faults.injectAny(FAULTS)
      if (clients.some(({ wrong }) => wrong.length > 0)) break
    }
    for (const client of clients) client.isStopped = true
    faults.stop()
    await world.runFor(60_000, () => clients.every(({ isIdle }) => isIdle))
    const wrong = clients.flatMap((client) => client.wrong)
    expect(wrong).toEqual([])
    for (const client of clients) expect([client.isIdle, client.oldest]).toEqual([true, ''])
  },
)

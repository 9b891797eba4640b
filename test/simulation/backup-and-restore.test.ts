/** Backups and live restores of a simulated cluster, while servers and links fail. */

import { expect, test } from 'vitest'
import type { Client } from '../../src/client/api.ts'
import type { Inspector } from '../../src/client/inspect.ts'
import { takeBackup } from '../../src/transfer/backup/take.ts'
import { restoreLive } from '../../src/transfer/restore-live.ts'
import { BALANCER_CLIENT_PORT } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { chosenSeeds, clientOf, within } from './harness/clusters/with-library.ts'
import { faultsFor } from './harness/faults/scenario-faults.ts'
import type { FaultName } from './harness/faults/table.ts'
import { ProgramIo } from './harness/runs/library-run.ts'

const FAULTS: readonly FaultName[] = [
  'kill leader',
  'power loss',
  'client streams break',
  'slow disk',
]
const KEYS = Array.from({ length: 1_500 }, (_, at) => `key${at}`)
const PATH = 'backups/all'
const ATTEMPTS_MAX = 20

test.each(chosenSeeds(2))(
  'a live restore brings back every deleted item, and spares newer values: seed %d',
  async (seed) => {
    const cluster = new SmallCluster(() => {}, {}, seed, 1 + (seed % 2))
    const { world } = cluster
    await cluster.settle()
    await cluster.pass(3_000)
    const client = await clientOf(cluster, 'client', { timeoutMs: 30_000 })
    const operator = new ProgramIo(world, cluster, 'operator')
    const { io } = operator
    const faults = faultsFor(cluster, ['client', 'operator'])
    /** Runs a command again after each failure, as an operator would. Faults hit the first run. */
    const despiteFaults = async <T>(command: () => Promise<T>): Promise<T> => {
      for (const fault of FAULTS) {
        world.after(world.between(1, 30), () => faults.injectAny([fault]))
      }
      for (let attempt = 1; ; attempt++) {
        try {
          return await within(cluster, 120_000, command())
        } catch (error) {
          if (attempt === ATTEMPTS_MAX) throw error
          await cluster.pass(1_000)
        }
      }
    }

    await within(cluster, 30_000, Promise.all(KEYS.map((key) => client.set(key, `old ${key}`))))
    await within(cluster, 1_000, io.disk.makeDirectory('backups'))
    const asked = [{ host: 'lb', port: BALANCER_CLIENT_PORT }]
    const access = { io, servers: io, asked, whom: 'load balancer' } as const
    const backup = await despiteFaults(() => takeBackup(access, PATH))
    expect(backup.itemCount).toBe(KEYS.length)
    expect(await within(cluster, 1_000, io.disk.list('backups'))).toEqual(['all'])

    faults.stop()
    await cluster.pass(10_000)
    const isRewritten = (at: number) => at % 10 === 0
    const changes = KEYS.map((key, at) =>
      isRewritten(at) ? client.set(key, 'new') : client.delete(key),
    )
    await within(cluster, 30_000, Promise.all(changes))
    await despiteFaults(() =>
      restoreLive({
        io,
        client: client as Client & Inspector,
        itemSizeMax: Number.POSITIVE_INFINITY,
        path: PATH,
        keys: [],
        prefixes: [],
        overwrites: false,
        isDryRun: false,
        onRead() {},
        onKey() {},
      }),
    )
    const values = await within(cluster, 60_000, client.get(KEYS))
    expect(KEYS.map((key) => String(values.get(key)))).toEqual(
      KEYS.map((key, at) => (isRewritten(at) ? 'new' : `old ${key}`)),
    )
  },
)

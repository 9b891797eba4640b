/**
 * Three servers may lose power at any disk operation. Afterwards every acknowledged write is
 * present, and unacknowledged writes are complete or absent, in order. A short simulated workload
 * uses segments so small that it includes rotation, keystore files, compaction, a restart and a
 * snapshot. It is interrupted at each write, sync, rename and removal, for each possible outcome of
 * the unsynced data.
 */
import { expect, test } from 'vitest'
import { readerOf } from '../../../src/server/read/reads.ts'
import { CRASH_POLICIES, KEEP } from '../../support/io/memory-disk.ts'
import {
  CheckingClient,
  createDisks,
  type Disks,
  GROUP,
  IDS,
  itemsAfter,
  itemsOf,
  ThreeNodes,
} from '../../support/server/three-nodes.ts'

const POLICIES = process.env.LONG
  ? CRASH_POLICIES
  : CRASH_POLICIES.filter(({ contents, names }) => contents === names && names !== 'keep')

async function run(world: ThreeNodes, client: CheckingClient): Promise<void> {
  await world.startAll('a')
  await client.write(world, 'a', 1)
  await client.write(world, 'a', 3)
  await client.write(world, 'b', 2)
  // What c misses is cut from the logs of the others.
  await world.stop('c')
  for (let round = 0; round < 6; round++) await client.write(world, 'a', 2)
  await world.start('c')
  await world.until(() => itemsOf(world.node('c')) === itemsAfter(client.issuedCount))
  await client.write(world, 'b', 2)
  await world.stop('a')
  await world.until(() => world.leader !== undefined)
  await client.write(world, 'b', 1)
}

/** All servers have power again. */
async function checkRestart(
  disks: Disks,
  { ackedCount, issuedCount }: CheckingClient,
): Promise<void> {
  const world = new ThreeNodes(disks)
  for (const id of IDS) await world.start(id)
  for (const { raft } of world.nodes.values()) expect(raft.log.needsRepair).toBe(false)
  await world.until(() => world.leader !== undefined)
  const reads = [...world.nodes.values()].map(
    (node) =>
      new Promise<void>((resolve, reject) => {
        node.barrier(readerOf((failure) => (failure ? reject(new Error(failure)) : resolve())))
      }),
  )
  const read = Promise.all(reads).then(() => {})
  await world.until(() => read)
  const [found, ...others] = [...world.nodes.values()].map(itemsOf)
  for (const other of others) expect(other).toBe(found)
  const allowed = Array.from({ length: issuedCount - ackedCount + 1 }, (_, at) =>
    itemsAfter(ackedCount + at),
  )
  expect(allowed).toContain(found)
  // And it goes on.
  await new CheckingClient().write(world, 'b', 1)
}

test('a power cut at any disk operation keeps acknowledged writes and leaves no partial one', async () => {
  const first = await createDisks()
  let snapshotCount = 0
  for (let cutAt = 1; ; cutAt++) {
    const disks = new Map([...first].map(([id, disk]) => [id, disk.crash(KEEP)]))
    const world = new ThreeNodes(disks, { cutAt })
    const client = new CheckingClient()
    await Promise.race([run(world, client), world.cut])
    const isThrough = world.changeCount < cutAt
    for (const policy of POLICIES) {
      const after = new Map([...disks].map(([id, disk]) => [id, disk.crash(policy)]))
      await checkRestart(after, client).catch((error: unknown) => {
        throw new Error(`change ${cutAt}, ${JSON.stringify(policy)}: ${error}`, { cause: error })
      })
    }
    if (disks.get('c')?.files().includes(`${GROUP}/snapshot`)) snapshotCount++
    if (!isThrough) continue
    // All of it lies within the workload.
    for (const disk of disks.values()) {
      const names = disk.files()
      expect(names).toContain(`${GROUP}/keystore`)
      expect(names).not.toContain(`${GROUP}/log/000000000001.log`)
    }
    expect(snapshotCount).toBeGreaterThan(1)
    expect(cutAt).toBeGreaterThan(200)
    return
  }
})

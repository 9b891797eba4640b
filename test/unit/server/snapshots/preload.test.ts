/** When a start may use the items that it has loaded before it locked the directory. */
import { beforeEach, expect, test } from 'vitest'
import { saveIdentity } from '../../../../src/server/log/identity.ts'
import { type Preloaded, preload } from '../../../../src/server/replica/preload.ts'
import { restore } from '../../../../src/server/snapshots/restore.ts'
import type { SheddingRules } from '../../../../src/server/snapshots/shedding.ts'
import type { MemoryDisk } from '../../../support/io/memory-disk.ts'
import { offlineIo } from '../../../support/io/offline-io.ts'
import {
  CLUSTER,
  createDisks,
  DATA,
  GROUP,
  ThreeNodes,
  write,
} from '../../../support/server/three-nodes.ts'

let world: ThreeNodes
let disk: MemoryDisk

/** Server c has stopped with the value `old` in its keystore file. */
beforeEach(async () => {
  world = new ThreeNodes(await createDisks())
  await world.startAll('a')
  await write(world, 'a', 'set key 0 0 3\r\nold\r\n')
  await world.advance(200)
  await world.node('c').keystore.writeNow()
  await world.stop('c')
  disk = world.disks.get('c') as MemoryDisk
  await saveIdentity(disk, DATA, { serverId: 'c', clusterId: CLUSTER })
})

async function start(preloaded: Preloaded | undefined, shedding?: SheddingRules) {
  const logger = { info: () => {}, warn: () => {}, error: () => {} }
  const at = { directory: DATA, group: 0, clusterId: CLUSTER, shedding }
  const { machine, store } = await restore({ io: offlineIo(disk), logger, ...at, preloaded })
  await store.close()
  return machine
}

test('a preload is dropped if the previous process has received a snapshot since', async () => {
  const preloaded = await preload(offlineIo(disk), DATA, false)
  await write(world, 'a', 'set key 0 0 3\r\nnew\r\n')
  await world.node('a').keystore.writeNow()
  disk.put(`${GROUP}/snapshot`, (world.disks.get('a') as MemoryDisk).bytes(`${GROUP}/keystore`))
  const { items } = await start(preloaded)
  expect(String(items.get('key')?.value)).toBe('new')
})

test('a preload is used only once, because the first replica changes its items', async () => {
  const preloaded = await preload(offlineIo(disk), DATA, false)
  const first = await start(preloaded)
  expect(first).toBe(preloaded?.machine)
  first.items.clear()
  expect(String((await start(preloaded)).items.get('key')?.value)).toBe('old')
})

test('a preload that exceeds a lowered memory limit is cut, although no entry follows it', async () => {
  await world.start('c')
  for (let at = 0; at < 6; at++)
    await write(world, 'a', `set page${at} 0 0 1000000\r\n${'p'.repeat(1e6)}\r\n`)
  await world.until(() => world.node('c').machine.items.count === 7)
  await world.node('c').keystore.writeNow()
  await world.stop('c')
  const shedding = { limitBytes: 1e5, listsAfter: () => ({ evict: ['page'], keep: [] }) }
  const { items } = await start(await preload(offlineIo(disk), DATA, false), shedding)
  expect(items.count).toBeLessThan(7)
  expect(String(items.get('key')?.value)).toBe('old')
})

test.each(['identity', 'groups/0/keystore'])('nothing is preloaded without %s', async (name) => {
  await disk.remove(`${DATA}/${name}`)
  expect(await preload(offlineIo(disk), DATA, false)).toBeUndefined()
})

test('a preload ends on its signal', async () => {
  const signal = AbortSignal.abort(new Error('the previous process has died'))
  await expect(preload(offlineIo(disk), DATA, false, signal)).rejects.toThrow('has died')
})

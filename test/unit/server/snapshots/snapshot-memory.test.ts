/** A snapshot replaces a server's items without a second copy, and no read sees a partial state. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { ItemStore } from '../../../../src/server/keystore/item-store.ts'
import { readerOf } from '../../../../src/server/read/reads.ts'
import {
  ClientGateway,
  type ClientGatewayOptions,
} from '../../../../src/server/service/client-gateway.ts'
import { holdOpen, type MemoryDisk } from '../../../support/io/memory-disk.ts'
import { createDisks, GROUP, ThreeNodes, write } from '../../../support/server/three-nodes.ts'

const KEY_COUNT = 20

async function setAll(world: ThreeNodes, value: string): Promise<void> {
  for (let at = 0; at < KEY_COUNT; at++) {
    await write(world, 'a', `set key${at} 0 0 ${value.length}\r\n${value}\r\n`)
  }
}

/** Server c is down with old values, and the log that it lacks is compacted. */
async function withServerBehind(): Promise<ThreeNodes> {
  const world = new ThreeNodes(await createDisks())
  await world.startAll('a')
  await setAll(world, 'old')
  await world.advance(200)
  await world.stop('c')
  await world.advance(11_000)
  await setAll(world, 'new')
  await world.node('a').keystore.writeNow()
  return world
}

/** @returns a function that tells the most items that all stores filled from now on held at once. */
function watchItems(): () => number {
  const stores = new Set<ItemStore>()
  let most = 0
  const { setAt } = ItemStore.prototype
  const spy = vi.spyOn(ItemStore.prototype, 'setAt')
  spy.mockImplementation(function (this: ItemStore, position, fields) {
    setAt.call(this, position, fields)
    stores.add(this)
    most = Math.max(
      most,
      [...stores].reduce((sum, { count }) => sum + count, 0),
    )
  })
  onTestFinished(() => spy.mockRestore())
  return () => most
}

/** Starts c, and stalls it where it opens the complete snapshot. @returns what lets it continue. */
async function startLoading(world: ThreeNodes): Promise<() => void> {
  const disk = world.disks.get('c') as MemoryDisk
  const release = holdOpen(disk, `${GROUP}/snapshot`)
  await world.start('c')
  await world.until(() => world.node('c').isLoadingSnapshot)
  return release
}

function valuesOf(world: ThreeNodes): string[] {
  return [...world.node('c').machine.items].map(([, { value }]) => `${value}`)
}

const all = (value: string) => Array.from({ length: KEY_COUNT }, () => value)

test('a running server holds one copy', async () => {
  const world = await withServerBehind()
  const most = watchItems()
  await world.start('c')
  expect(valuesOf(world)).toEqual(all('old'))
  await world.until(() => !valuesOf(world).includes('old') && valuesOf(world).length === KEY_COUNT)
  expect(most()).toBe(KEY_COUNT)
})

test.each([
  ['whole', 'new'],
  ['damaged', 'old'],
])('a start that finds a %s snapshot holds one copy', async (state, value) => {
  const world = await withServerBehind()
  const disk = world.disks.get('c') as MemoryDisk
  const bytes = (world.disks.get('a') as MemoryDisk).bytes(`${GROUP}/keystore`)
  disk.put(`${GROUP}/snapshot`, bytes)
  if (state === 'damaged') disk.flipBit(`${GROUP}/snapshot`, bytes.length - 2)
  const most = watchItems()
  await world.start('c')
  expect(valuesOf(world)).toEqual(all(value))
  expect(most()).toBe(KEY_COUNT)
  expect(disk.files()).not.toContain(`${GROUP}/snapshot`)
})

test('while it is loaded, reads wait and lists are refused', async () => {
  const world = await withServerBehind()
  const release = await startLoading(world)
  const node = world.node('c')
  const io = { clock: { monotonicMs: () => 0 } }
  const gateway = new ClientGateway({ io, admission: { isServing: true } } as ClientGatewayOptions)
  gateway.replica = node
  const answers: unknown[] = []
  gateway.lists.ofAllShards?.({ after: null, looksMax: 9, isLocal: true }, (part) => {
    answers.push(part)
  })
  const items = () => gateway.localView.itemsFor('key0')
  gateway.barrier(readerOf((why) => answers.push(why ?? `${items()?.get('key0')?.value}`)))
  await world.advance(2_000)
  expect(items()).toBeNull()
  expect(answers).toEqual([expect.stringContaining('loading a snapshot')])
  release()
  await world.until(() => answers.length === 2)
  expect([answers[1], items() === node.machine]).toEqual(['new', true])
})

test('if the leader dies while it is loaded, the server votes, and then catches up', async () => {
  const world = await withServerBehind()
  const release = await startLoading(world)
  world.kill('a')
  await world.until(() => world.node('b').raft.role === 'leader')
  await world.advance(300)
  release()
  expect(await write(world, 'c', 'delete none\r\n')).toMatchObject({ kind: 'applied' })
  expect(valuesOf(world)).toEqual(all('new'))
})

test.each(['stop', 'crash'])(
  'after a %s while it is loaded, the start installs it',
  async (end) => {
    const world = await withServerBehind()
    const release = await startLoading(world)
    if (end === 'crash') world.kill('c')
    else {
      const stopped = world.node('c').stop()
      release()
      await stopped
    }
    await world.start('c')
    expect(valuesOf(world)).toEqual(all('new'))
  },
)

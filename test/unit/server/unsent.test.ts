/** Log buffers are reused, but not while their contents are queued for a peer. */
import { expect, test } from 'vitest'
import { ClientState, waiterOf } from '../../../src/server/requests/writes.ts'
import { createDisks, IDS, ThreeNodes } from '../../support/server/three-nodes.ts'

const VALUE = 'v'.repeat(1_000)

test('data queued for a peer is not overwritten', async () => {
  const world = new ThreeNodes(await createDisks(), { segmentBytes: 64 * 1024 })
  await world.startAll()
  const leader = world.leader?.raft.id ?? ''
  world.stuck = IDS.find((id) => id !== leader) ?? ''

  const lane = new ClientState()
  let storedCount = 0
  const copies = new Map<Uint8Array, Buffer>()
  for (let round = 0; round < 40; round++) {
    for (let at = 0; at < 200; at++) {
      const command = Buffer.from(`set key${at} 0 0 ${VALUE.length}\r\n${VALUE}\r\n`)
      const done = () => void storedCount++
      world.node(leader).write(command, waiterOf(lane, done))
    }
    await world.until(() => storedCount === 200 * (round + 1))
    for (const message of world.unsent) {
      if (message.type !== 'append') continue
      for (const { record } of message.entries) {
        if (!copies.has(record)) copies.set(record, Buffer.from(record))
      }
    }
  }
  expect(copies.size).toBeGreaterThan(100)
  for (const [record, copy] of copies) expect(copy.equals(record)).toBe(true)
})

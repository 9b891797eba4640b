/** All commands in a cluster of three: which servers accept them, and the resulting state. */
import { describe, expect, test } from 'vitest'
import { OLDEST_PEER_PROTOCOL, PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { configProtocol } from '../../../../src/server/raft/config.ts'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import { CONFIG, createDisks, IDS, ThreeNodes, write } from '../../../support/server/three-nodes.ts'

async function start(config = CONFIG): Promise<ThreeNodes> {
  const world = new ThreeNodes(await createDisks(config))
  await world.startAll()
  return world
}

function leader(world: ThreeNodes): Replica {
  if (!world.leader) throw new Error('nobody leads')
  return world.leader
}

function followerId(world: ThreeNodes): string {
  return IDS.find((id) => world.node(id) !== world.leader) as string
}

/** What each server has under a key, once all have applied the same. */
async function valuesAt(world: ThreeNodes, key: string): Promise<(string | undefined)[]> {
  const { lastIndex } = leader(world).raft.log
  await world.until(() => IDS.every((id) => world.node(id).machine.appliedIndex >= lastIndex))
  return IDS.map((id) => world.node(id).machine.get(key)?.value.toString())
}

describe('a follower', () => {
  test('answers a get-and-touch with the value that the leader returned', async () => {
    const world = await start()
    const value = 'v'.repeat(70_000)
    await write(world, 'a', `set k 7 0 ${value.length} unique=18446744073709551615\r\n${value}\r\n`)
    for (const id of IDS) {
      expect(await write(world, id, 'get k exptime=50\r\n')).toMatchObject({
        kind: 'applied',
        reply: 'VALUE',
        item: { flags: 7, ttlS: 50, casUnique: 2n ** 64n - 1n, value: Buffer.from(value) },
      })
    }
    expect(await write(world, followerId(world), 'get missing exptime=50\r\n')).toMatchObject({
      reply: 'END',
      item: undefined,
    })
  })

  test('answers each of many concurrent gets with the value at its own log position', async () => {
    const world = await start()
    const follower = followerId(world)
    const asked = Array.from({ length: 100 }, async (_, at) => {
      const stored = write(world, follower, `set k${at} 0 0 3\r\n${100 + at}\r\n`)
      const got = write(world, follower, `get k${at} exptime=50\r\n`)
      const gone = write(world, IDS[at % 3] as string, `delete k${at}\r\n`)
      const [, outcome] = await Promise.all([stored, got, gone])
      return outcome.kind === 'applied' && (outcome.item?.value?.toString() ?? outcome.reply)
    })
    const values = await Promise.all(asked)
    for (const [at, value] of values.entries()) expect([`${100 + at}`, 'END']).toContain(value)
    expect(values).toContain('100')
  })

  test('increments consistently with the other servers', async () => {
    const world = await start()
    const replies: string[] = []
    for (const id of [...IDS, ...IDS]) {
      const outcome = await write(world, id, 'incr n 1 vivify=0 initial=18446744073709551613\r\n')
      replies.push(outcome.kind === 'applied' ? outcome.reply.slice(-3) : outcome.why)
    }
    expect(replies).toEqual(['613', '614', '615', '0', '1', '2'])
    expect(await valuesAt(world, 'n')).toEqual(IDS.map(() => '2'.padEnd(20)))
  })
})

describe('concurrent writes', () => {
  const writeAll = (world: ThreeNodes, ids: readonly string[]) =>
    Promise.all(ids.map((id, at) => write(world, id, `set k${at} 0 0 1\r\nx\r\n`)))

  test('are one entry, and each has its own outcome and CAS unique', async () => {
    const world = await start()
    const id = IDS.find((one) => world.node(one) === world.leader) as string
    const before = leader(world).raft.log.lastIndex
    const outcomes = await writeAll(world, Array(300).fill(id))
    expect(leader(world).raft.log.lastIndex - before).toBe(2) // 256 and 44
    const uniques = new Set(outcomes.map((outcome) => outcome.kind === 'applied' && outcome.index))
    expect(uniques.size).toBe(300)
    for (const [at, outcome] of outcomes.entries()) {
      expect(outcome).toMatchObject({ kind: 'applied', reply: 'STORED' })
      const unique = outcome.kind === 'applied' ? outcome.index : 0
      expect(leader(world).machine.get(`k${at}`)?.casUnique).toBe(unique)
    }
    expect(await valuesAt(world, 'k299')).toEqual(['x', 'x', 'x'])
  })

  test('are also one entry when sent to another server', async () => {
    const world = await start()
    await writeAll(world, [followerId(world)]) // this opens a session
    const before = leader(world).raft.log.lastIndex
    const outcomes = await writeAll(world, Array(20).fill(followerId(world)))
    expect(leader(world).raft.log.lastIndex - before).toBe(1)
    expect(new Set(outcomes.map(({ kind }) => kind))).toEqual(new Set(['applied']))
    expect(new Set(outcomes.map((one) => one.kind === 'applied' && one.index)).size).toBe(20)
  })
})

describe('the recorded protocol', () => {
  const recordedAt = (world: ThreeNodes, id: string) => configProtocol(world.node(id).raft.config)

  test('becomes the oldest that a peer may speak while a member is down, and the newest with it', async () => {
    const { protocol: _, ...first } = CONFIG
    const world = new ThreeNodes(await createDisks(first))
    for (const id of ['a', 'b']) await world.start(id)
    await world.until(() => world.leader !== undefined)
    expect(await write(world, 'a', 'set n 0 0 1\r\n1\r\n')).toMatchObject({ reply: 'STORED' })
    expect(await write(world, 'b', 'incr n 1\r\n')).toMatchObject({ reply: '2' })
    await world.advance(2_000)
    expect(recordedAt(world, 'a')).toBe(OLDEST_PEER_PROTOCOL)

    await world.start('c')
    await world.until(() => IDS.every((id) => recordedAt(world, id) === PROTOCOL))
    expect(await valuesAt(world, 'n')).toEqual(['2', '2', '2'])
  })

  test('never goes back', async () => {
    const world = await start({ ...CONFIG, protocol: OLDEST_PEER_PROTOCOL })
    await world.until(() => recordedAt(world, 'a') === PROTOCOL)
    world.protocols.set('c', OLDEST_PEER_PROTOCOL)
    await world.advance(2_000)
    expect(recordedAt(world, 'a')).toBe(PROTOCOL)
  })
})

test('a server does not start with data written by a later version', async () => {
  const later = start({ ...CONFIG, protocol: PROTOCOL + 1 })
  await expect(later).rejects.toThrow('was written by a later version')
})

describe('the value size limit', () => {
  test('is the same on all servers, and survives a restart', async () => {
    const world = await start()
    const follower = world.node(followerId(world))
    expect(follower.admin.changeSetting('item-size', '2048')).toEqual({
      isDone: false,
      why: `server ${leader(world).raft.leaderId} leads`,
    })
    expect(leader(world).admin.changeSetting('item-size', '2048')).toEqual({
      isDone: false,
      why: 'not committed yet',
    })
    expect(leader(world).admin.changeSetting('item-size', '4096')).toEqual({
      isDone: false,
      why: 'another change of the configuration is under way',
    })
    await world.until(() => leader(world).admin.changeSetting('item-size', '2048').isDone)
    await world.until(() => IDS.every((id) => world.node(id).raft.config.itemSizeMax === 2_048))

    await write(world, 'a', `set k 0 0 2000\r\n${'x'.repeat(2_000)}\r\n`)
    const append = `append k 0 0 40\r\n${'y'.repeat(40)}\r\n`
    expect(await write(world, 'b', append)).toMatchObject({ reply: 'STORED' })
    expect(await write(world, 'c', append)).toMatchObject({ reply: 'NOT_STORED' })
    const lengths = (await valuesAt(world, 'k')).map((value) => value?.length)
    expect(lengths).toEqual([2_040, 2_040, 2_040])

    for (const id of IDS) world.kill(id)
    await world.startAll()
    expect(IDS.map((id) => world.node(id).raft.config.itemSizeMax)).toEqual([2_048, 2_048, 2_048])
    expect(await write(world, 'a', append)).toMatchObject({ reply: 'NOT_STORED' })
  })

  test('can be set to its current value', async () => {
    const world = await start()
    await world.until(() => leader(world).admin.changeSetting('item-size', '1048576').isDone)
    expect(leader(world).admin.changeSetting('item-size', '1048576')).toEqual({
      isDone: true,
      why: '1048576 bytes',
    })
  })
})

test('a pending flush takes effect without further writes, and after a restart', async () => {
  const world = await start()
  await write(world, 'a', 'set k 0 0 1\r\nx\r\n')
  expect(await write(world, 'b', 'flush_all 30\r\n')).toMatchObject({ reply: 'OK' })
  await world.advance(10_000)
  for (const id of IDS) await world.stop(id) // each leaves a keystore file
  await world.startAll()
  expect(await valuesAt(world, 'k')).toEqual(['x', 'x', 'x'])
  await world.advance(25_000)
  expect(await valuesAt(world, 'k')).toEqual([undefined, undefined, undefined])
  expect(IDS.map((id) => world.node(id).machine.flushAtMs)).toEqual([0, 0, 0])
})

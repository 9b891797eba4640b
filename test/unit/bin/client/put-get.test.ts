/** `client --put` and `client --get`: their output, and which server they name. */
import { expect, test } from 'vitest'
import type { CliContext } from '../../../../bin/client/commands.ts'
import { UsageError } from '../../../../bin/client/outcome.ts'
import { commandOf, type PutGetFlags, serverNameOf } from '../../../../bin/client/put-get.ts'
import type { ClusterStatus } from '../../../../src/protocol/cluster/status.ts'
import { FakeClient } from '../../../support/bin/client/fake-client.ts'
import { io } from '../../../support/processes.ts'

/** The members are not in the order of their ports. */
const status = {
  leader: 'x',
  members: [
    { id: 'z', cip: '10.0.0.10', cport: 7002 },
    { id: 'x', cip: '10.0.0.9', cport: 7002 },
    { id: 'y', cip: '10.0.0.9', cport: 7001 },
  ],
} as unknown as ClusterStatus

const client = new FakeClient()

async function run(flags: PutGetFlags, told: Promise<ClusterStatus> = Promise.resolve(status)) {
  const context: CliContext = { client, disk: io.disk, status: () => told }
  const single = commandOf(flags)
  if (!single) return null
  const words = single.words.map((word) => Buffer.from(word))
  const [reply] = await single.command.run(context, words, {})
  return reply
}

test('a value is stored and read, and the server that leads is named', async () => {
  expect(await run({ put: 'key1', val: 'value1' })).toMatchObject({
    isDone: true,
    text: 'OK, server2',
    json: { key: 'key1', stored: true, server: 'server2' },
  })
  expect(await run({ get: 'key1' })).toMatchObject({
    isDone: true,
    text: 'key1, value1, server2',
    bytes: Buffer.from('key1, value1, server2'),
    json: { key: 'key1', found: true, value: 'value1', server: 'server2' },
  })
})

test('a missing key is named, and the command fails', async () => {
  expect(await run({ get: 'none' })).toMatchObject({ isDone: false, text: 'no such key: none' })
})

test('a value of any bytes is read as it is, and shown without control characters', async () => {
  await client.put('bytes', Buffer.from([0xff, 0x1b]))
  const bytes = Buffer.concat([
    Buffer.from('bytes, '),
    Buffer.from([0xff, 0x1b]),
    Buffer.from(', server2'),
  ])
  expect(await run({ get: 'bytes' })).toMatchObject({ text: 'bytes, \\xff\\x1b, server2', bytes })
})

test('success is reported even if the leader is unknown', async () => {
  const unknown = Promise.reject(new Error('nobody answers'))
  expect(await run({ put: 'key1', val: '' }, unknown)).toMatchObject({ isDone: true, text: 'OK' })
  const leaderless = Promise.resolve({ ...status, leader: null })
  expect(await run({ get: 'key1' }, leaderless)).toMatchObject({ isDone: true, text: 'key1, ' })
})

test('with several shards, the shard that owns the key is used', () => {
  const shards = [{ leader: 'y' }, { leader: 'z' }] as unknown as ClusterStatus['shards']
  const names = Array.from({ length: 100 }, (_, at) =>
    serverNameOf({ ...status, shards } as ClusterStatus, `key-${at}`),
  )
  expect(new Set(names)).toEqual(new Set(['server1', 'server3']))
})

test('conflicting flags are refused', async () => {
  expect(await run({})).toBeNull()
  for (const [flags, why] of [
    [{ put: 'a' }, '--put a has no value: give it with --val'],
    [{ val: 'v' }, '--val is the value of a key: name the key with --put'],
    [{ put: 'a', val: 'v', get: 'a' }, 'use either --put or --get, not both'],
  ] as const) {
    await expect(run(flags)).rejects.toThrow(new UsageError(why))
  }
})

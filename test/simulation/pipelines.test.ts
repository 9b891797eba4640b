/** Reads and writes pipelined on one connection: their overlap, their order and their deadlines. */

import { describe, expect, test } from 'vitest'
import { shardOfKey } from '../../src/protocol/cluster/shard-map.ts'
import { longTest } from '../support/long.ts'
import { DeepPipelines } from './harness/clients/deep-pipelines.ts'
import { holdBack } from './harness/clusters/hold-back.ts'
import { REQUEST_TIMEOUT_MS, type ServerProcess } from './harness/clusters/processes.ts'
import { type ClientConnection, SmallCluster } from './harness/clusters/small-cluster.ts'
import { chosenSeeds } from './harness/clusters/with-library.ts'
import { reshardRandomly } from './harness/faults/actions/migrations.ts'
import { faultsFor } from './harness/faults/scenario-faults.ts'
import type { FaultName } from './harness/faults/table.ts'

const set = (key: string, value: string | number) =>
  `set ${key} 0 0 ${String(value).length}\r\n${value}\r\n`
const hit = (key: string, value: string | number) =>
  `VALUE ${key} 0 ${String(value).length}\r\n${value}\r\nEND\r\n`
const repeat = (count: number, text: (at: number) => string) =>
  Array.from({ length: count }, (_, at) => text(at)).join('')
const keyIn = (shard: number, count: number) =>
  Array.from({ length: 50 }, (_, at) => `k${at}`).find((key) => shardOfKey(key, count) === shard) ??
  ''

async function started(...args: ConstructorParameters<typeof SmallCluster>) {
  const cluster = await new SmallCluster(...args).ready(1_000)
  const leader = cluster.leaderOf(0) as ServerProcess
  const follower = cluster.shards[0]?.find((server) => server !== leader) as ServerProcess
  return { cluster, leader, follower }
}

/** Sends the requests and checks the replies. @returns the simulated time that they took. */
async function timed(
  { world }: SmallCluster,
  talk: ClientConnection,
  requests: string,
  replies: string,
) {
  const startMs = world.nowMs
  talk.replies = ''
  talk.send(requests)
  await world.runUntil(startMs + 10_000, () => talk.replies.length >= replies.length)
  expect(talk.replies).toBe(replies)
  return world.nowMs - startMs
}

test.each([1, 2])('a mixed pipeline shares its replication rounds: %i shards', async (shards) => {
  const { cluster, leader, follower } = await started(() => {}, {}, 1, shards)
  const key = keyIn(0, shards)
  const SYNC_MS = 20
  const open = shards === 1 ? 'session\r\n' : `session 0 ${shards}\r\n`
  for (const server of [leader, follower]) {
    const [, session] = /SESSION (\d+)/.exec(await cluster.ask(open, server)) ?? []
    for (const host of cluster.hosts) host.syncDelayMs = [SYNC_MS, SYNC_MS]
    const talk = cluster.connect(server)
    await timed(cluster, talk, set(key, 0), 'STORED\r\n')
    const roundMs = await timed(cluster, talk, set(key, 0).repeat(64), 'STORED\r\n'.repeat(64))
    const pairs: readonly (readonly [(at: number) => string, (at: number) => string])[] = [
      [(at) => `get ${key}\r\n${set(key, at + 1)}`, (at) => `${hit(key, at)}STORED\r\n`],
      [
        (at) => `${set(key, at)}get ${key} ${key}\r\n`,
        (at) => `STORED\r\n${hit(key, at).replace('END\r\n', hit(key, at))}`,
      ],
      [
        (at) => `ms ${key} 1\r\n${at % 10}\r\nmg ${key} v\r\n`,
        (at) => `HD\r\nVA 1\r\n${at % 10}\r\n`,
      ],
      [
        (at) => `once ${session} ${at + 1} 0\r\n${set(key, at)}get ${key}\r\n`,
        (at) => `STORED\r\n${hit(key, at)}`,
      ],
    ]
    for (const [requests, replies] of pairs) {
      await cluster.pass(5 * SYNC_MS)
      const tookMs = await timed(cluster, talk, repeat(32, requests), repeat(32, replies))
      // The network may split the requests. Without overlap they would take 32 rounds.
      expect(tookMs).toBeLessThan(roundMs + 3 * SYNC_MS)
    }
  }
})

test('a read next to a retried idempotent write sees what was stored since its first copy', async () => {
  const { cluster, leader, follower } = await started()
  const [, session] = /SESSION (\d+)/.exec(await cluster.ask('session\r\n')) ?? []
  const write = `once ${session} 1 0\r\n${set('k', 'first')}`
  follower.host.syncDelayMs = [40, 40]
  await cluster.ask(write, leader)
  await cluster.ask(set('k', 'second'), leader)
  const read = hit('k', 'second')
  await timed(
    cluster,
    cluster.connect(follower),
    `get k\r\n${write}get k\r\n`,
    `${read}STORED\r\n${read}`,
  )
})

describe('a follower that is far behind', () => {
  test.each([1, 2])('has its reads served by the leader: %i shards', async (shards) => {
    const { cluster, leader, follower } = await started(() => {}, {}, 1, shards)
    const key = keyIn(0, shards)
    const long = 'x'.repeat(300_000)
    await cluster.ask(set(key, 'old'), leader)
    await cluster.pass(100)
    holdBack(follower)
    await cluster.ask(set(key, 'new'), leader)
    const talk = cluster.connect(follower)
    expect(await timed(cluster, talk, `get ${key}\r\n`, hit(key, 'new'))).toBeLessThan(200)
    const mixed = repeat(5, (at) => `${set(key, at)}get ${key}\r\nmg ${key} s\r\n`)
    await timed(
      cluster,
      talk,
      mixed,
      repeat(5, (at) => `STORED\r\n${hit(key, at)}HD s1\r\n`),
    )
    // A reply in several parts, none of which may come from the follower's own items.
    await cluster.ask(set(key, long), leader)
    const values = hit(key, long).replace('END\r\n', '').repeat(5)
    await timed(cluster, talk, `get ${`${key} `.repeat(5)}\r\n`, `${values}END\r\n`)
    expect(String(follower.replica?.machine.get(key)?.value)).toBe('old')
  })

  test.each([1, 2])('serves a read that arrived behind a write: %i shards', async (shards) => {
    const { cluster, leader, follower } = await started(() => {}, {}, 1, shards)
    const key = keyIn(0, shards)
    const talk = cluster.connect(follower)
    await timed(cluster, talk, set(key, 'old'), 'STORED\r\n')
    await cluster.pass(100)
    for (const host of cluster.hosts) host.syncDelayMs = [40, 40]
    holdBack(follower)
    cluster.connect(leader).send(set(key, 'other'))
    await cluster.pass(30)
    talk.send(set(key, 'new'))
    await cluster.pass(25)
    const replies = `STORED\r\n${hit(key, 'new')}`
    expect(await timed(cluster, talk, `get ${key}\r\n`, replies)).toBeLessThan(300)
  })

  test('fails a read rather than serve it after the write behind it', async () => {
    const { cluster, leader, follower } = await started()
    await cluster.ask(set('k', 'old'), leader)
    await cluster.pass(100)
    holdBack(follower)
    await cluster.ask(set('other', 'unapplied'), leader)
    const failure = `SERVER_ERROR no leader confirmed the read within ${REQUEST_TIMEOUT_MS} ms\r\n`
    const talk = cluster.connect(follower)
    await timed(cluster, talk, `get k\r\n${set('k', 'new')}`, `${failure}STORED\r\n`)
    await timed(cluster, talk, `get k\r\n${set('k', 'newer')}`, `${hit('k', 'new')}STORED\r\n`)
  })
})

test('the waits for an unavailable shard do not add up', async () => {
  const { cluster, leader } = await started(() => {}, {}, 1, 2)
  const [live, dead] = [keyIn(0, 2), keyIn(1, 2)]
  for (const server of cluster.shards[1] ?? []) server.kill(1_000_000)
  await cluster.pass(500)
  const talk = cluster.connect(leader)
  for (let at = 0; at < 10; at++) {
    talk.send(`get ${dead}\r\n${set(dead, at)}${set(live, at)}get ${live}\r\n`)
    await cluster.pass(REQUEST_TIMEOUT_MS / 5)
  }
  await cluster.pass(REQUEST_TIMEOUT_MS)
  const replies = talk.replies.replace(/(SERVER_ERROR (not stored)?).*/g, '$1')
  const round = (at: number) =>
    `SERVER_ERROR \r\nSERVER_ERROR not stored\r\nSTORED\r\n${hit(live, at)}`
  expect(replies).toBe(repeat(10, round))
})

longTest.each(chosenSeeds(2))(
  'deep pipelines keep their order through failovers, snapshots and migrations: seed %d',
  async (seed) => {
    const isSharded = seed % 2 === 0
    const settings = { segmentBytes: 16_000 }
    const { cluster, follower } = await started(() => {}, settings, seed, isSharded ? 2 : 1)
    const { world, network, servers } = cluster
    if (seed % 3 === 0) await cluster.ask('read-mode lease\r\n')
    follower.host.usualSyncDelayMs = follower.host.syncDelayMs = [2, 60]
    const options = { pauseMs: [50, 400], isSharded, mayVanish: false } as const
    const pipelines = new DeepPipelines(world, network, servers, options)
    const faults = faultsFor(cluster)
    const rounds: FaultName[][] = [
      ['kill leader'],
      ['slow disk'],
      ['kill', 'pause', 'cut link', 'clean stop'],
    ]
    for (const names of rounds) {
      if (isSharded) reshardRandomly(world, servers, 2)
      await cluster.pass(1_000)
      faults.injectAny(names)
      await cluster.pass(2_000)
    }
    pipelines.isStopped = true
    faults.stop()
    await cluster.pass(200)
    await world.runFor(20_000, () => pipelines.isIdle)
    expect(pipelines.violation()).toBeNull()
    expect(pipelines.counts.answered).toBeGreaterThan(1_000)
  },
)

/** What a client sees at a server of another shard than its keys'. */
import { expect, test } from 'vitest'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import { ask } from '../harness/clients/ask.ts'
import { CLIENT_PORT, type ServerProcess, type Settings } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Host } from '../harness/environment/host.ts'

function started(settings: Partial<Settings> = {}): Promise<SmallCluster> {
  return new SmallCluster(() => {}, settings, 1, 2).ready(3_000)
}

/** So many keys of a shard. */
function keysOf(shard: number, count: number): string[] {
  const keys: string[] = []
  for (let at = 0; keys.length < count; at++) {
    if (shardOfKey(`k${at}`, 2) === shard) keys.push(`k${at}`)
  }
  return keys
}

test.each(['get', 'gat 0'])(
  '%s of many large values on another shard returns all of them',
  async (command) => {
    const cluster = await started()
    const keys = keysOf(1, 180)
    const value = 'v'.repeat(5_000)
    const sets = keys.map((key) => `set ${key} 0 0 ${value.length}\r\n${value}\r\n`)
    const stored = 'STORED\r\n'.repeat(keys.length)
    expect(await cluster.ask(sets.join(''), undefined, stored)).toBe(stored)
    const reply = await cluster.ask(
      `${command} ${keys.join(' ')}\r\n`,
      cluster.leaderOf(0) as ServerProcess,
      'END\r\n',
    )
    expect(reply.match(/(?<=VALUE )\S+/g)).toEqual(keys)
  },
)

test('large values of another shard cross a slow link once each', async () => {
  const cluster = await started({ requestTimeoutMs: 10_000 })
  const { world, network } = cluster
  const keys = keysOf(1, 6)
  const value = 'v'.repeat(1_000_000)
  for (const key of keys) await cluster.ask(`set ${key} 0 0 ${value.length}\r\n${value}\r\n`)
  const server = cluster.leaderOf(0) as ServerProcess
  network.thinTo.set(server.host.name, 1_250) // 10 Mbit/s
  network.deliveredBytes = 0
  const io = new Host(world, network, 'reader').boot()
  const replies: string[] = []
  for (const [at, key] of keys.entries()) {
    world.after(10 * at, () =>
      ask(world, io, server.host, `get ${key}\r\n`, (reply) => replies.push(reply), 8_000),
    )
  }
  await cluster.pass(9_000)
  expect(replies.map((reply) => reply.slice(0, 40))).toEqual(
    keys.map((key) => `VALUE ${key} 0 1000000\r\n${value}`.slice(0, 40)),
  )
  // From the shard to the server, and to the client.
  expect(network.deliveredBytes).toBeLessThan(2.1 * keys.length * value.length)
})

test('with little memory left, a large value of another shard arrives as soon as a local one', async () => {
  const cluster = await started({ clientMemoryBytes: 1024 * 1024 })
  const { world, network } = cluster
  const [away] = keysOf(1, 1) as [string]
  const [own] = keysOf(0, 1) as [string]
  const value = 'v'.repeat(300_000)
  for (const key of [own, away]) {
    await cluster.ask(`set ${key} 0 0 ${value.length}\r\n${value}\r\n`)
  }
  const { host } = cluster.leaderOf(0) as ServerProcess
  const tookMs = async (key: string) => {
    const io = new Host(world, network, `reader of ${key}`).boot()
    const handler = { onData: () => {}, onEnd: () => {}, onClose: () => {} }
    const greedy = io.network.connect({ host: host.name, port: CLIENT_PORT }, handler)
    greedy.write(`get ${own}\r\n`)
    greedy.pause()
    await cluster.pass(100)
    network.deliveredBytes = 0
    const startMs = world.nowMs
    let bytes = 0
    const reader = io.network.connect(
      { host: host.name, port: CLIENT_PORT },
      {
        ...handler,
        onData: ({ length }) => {
          bytes += length
        },
      },
    )
    reader.write(`get ${key}\r\n`)
    await world.runUntil(startMs + 9_000, () => bytes > value.length)
    for (const stream of [greedy, reader]) stream.destroy()
    await cluster.pass(1_000)
    return world.nowMs - startMs - 1_000
  }
  expect(await tookMs(own)).toBeLessThan(7_000)
  expect(await tookMs(away)).toBeLessThan(7_000)
  // To this server, perhaps once more, and to the client.
  expect(network.deliveredBytes).toBeLessThan(4 * value.length)
})

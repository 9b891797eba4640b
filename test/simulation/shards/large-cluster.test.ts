/** Large clusters with long host names, a cluster key and the default timing. */
import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { DEFAULT_COORDINATOR_TIMING } from '../../../src/lb/coordinator.ts'
import { DEFAULT_TIMING } from '../../../src/server/raft/raft.ts'
import { longTest } from '../../support/long.ts'
import { Keys, reshard, sizesOf, untilFair } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Keyring } from '../harness/faults/keyring.ts'

/** Heartbeats to four followers take about half of this. */
const IDLE_BYTES_PER_S_MAX = 25_000
const IDLE_S = 6

/** Host names do not compress, and begin with one of three zones. */
function clusterOf(shards: number, serverCount: number, nameLength: number): SmallCluster {
  const nameOf = (at: number) => {
    const hash = createHash('shake256', { outputLength: nameLength }).update(`${at}`)
    return `${'abc'[at % 3]}${hash.digest('hex')}`.slice(0, nameLength)
  }
  const prepare = ({ world, network, servers, balancer }: SmallCluster) => {
    new Keyring(world, network, true).isStopped = true
    balancer.timing = DEFAULT_COORDINATOR_TIMING
    for (const server of servers) server.overrides = { timing: DEFAULT_TIMING }
  }
  const zoneOf = (host: string) => host[0]
  return new SmallCluster(prepare, { zoneOf }, 1, shards, serverCount, { nameOf })
}

/** The most bytes per second that any server sends, and that any receives. */
async function idleTraffic(cluster: SmallCluster): Promise<{ sent: number; received: number }> {
  const { network, hosts } = cluster
  const [sent, received] = [new Map<string, number>(), new Map<string, number>()]
  let length = 0
  const add = (to: Map<string, number>, host: string) => to.set(host, (to.get(host) ?? 0) + length)
  network.onSent = (bytes, to, stream) => {
    length = bytes.length
    add(received, to.host)
    if (stream) add(sent, stream.host.name)
  }
  network.onDatagram = (from) => !add(sent, from.name)
  await cluster.pass(IDLE_S * 1_000)
  network.onSent = null
  network.onDatagram = () => false
  const most = (of: Map<string, number>) => {
    return Math.round(Math.max(...hosts.map(({ name }) => of.get(name) ?? 0)) / IDLE_S)
  }
  return { sent: most(sent), received: most(received) }
}

async function expectQuiet(cluster: SmallCluster): Promise<void> {
  // Until a member that lost its data is evicted, the others keep probing it.
  const ids = new Set(cluster.servers.map(({ id }) => id))
  const isTidy = () =>
    cluster.servers.every(({ replica }) =>
      replica?.raft.config.members.every(({ id }) => ids.has(id)),
    )
  for (let seconds = 0; seconds < 60 && !isTidy(); seconds++) await cluster.pass(1_000)
  await cluster.pass(3_000)
  const traffic = await idleTraffic(cluster)
  console.log(`${cluster.servers.length} idle servers, most bytes per second:`, traffic)
  expect(Math.max(traffic.sent, traffic.received)).toBeLessThanOrEqual(IDLE_BYTES_PER_S_MAX)
}

async function loseZoneAndReshard(count: number, counts: readonly number[]): Promise<SmallCluster> {
  const cluster = clusterOf(count, 5 * count, 60)
  await untilFair(cluster, count)
  const keys = new Keys(cluster, 200)
  await keys.store()
  await expectQuiet(cluster)

  const lost = cluster.servers.filter(({ host }) => host.name.startsWith('a'))
  for (const server of lost) server.kill(1e9)
  await cluster.pass(5_000)
  await keys.store(5)
  await untilFair(cluster, count)
  // Half of them return without their data, while their shards still count them as members.
  for (const [at, server] of lost.entries()) {
    if (at % 2 === 0) server.swapDisk(0)
    else server.startAfter(0)
  }
  await cluster.pass(1_000)
  await untilFair(cluster, count)
  expect(sizesOf(cluster, count)).toEqual(Array(count).fill(5))

  for (const next of counts) {
    expect(await reshard(cluster, next)).toBe('done')
    await untilFair(cluster, next)
    expect(await keys.count(undefined, 5)).toBe(200)
  }
  return cluster
}

test('2 shards of five servers form, lose a zone, heal and reshard', async () => {
  await loseZoneAndReshard(2, [3])
})

longTest('many shards of five servers form, lose a zone, heal and reshard', async () => {
  const count = process.env.LONG ? 16 : 4
  await expectQuiet(await loseZoneAndReshard(count, [count - 1, count]))
})

// The simulated network rejects a datagram above 1,200 bytes.
longTest(
  'servers with the longest host names reshard, and confirm a copied directory',
  async () => {
    const cluster = clusterOf(1, 12, 253)
    await untilFair(cluster, 1)
    const last = cluster.servers.at(-1)
    last?.restoreCopy(last.host.disk.copied(last.host.diskOptions, false), 100)
    await cluster.pass(200)
    await untilFair(cluster, 1)
    expect(await reshard(cluster, 4)).toBe('done')
  },
)

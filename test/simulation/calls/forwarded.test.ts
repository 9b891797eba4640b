/** Writes that followers forward, where links or disks are slow. */
import { expect, test } from 'vitest'
import type { Replica } from '../../../src/server/replica/replica.ts'
import { ClientState, waiterOf } from '../../../src/server/requests/writes.ts'
import { longTest } from '../../support/long.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'

const VALUE_BYTES = 1024 * 1024

test.each([100, 10, 5])(
  'a value of 1 MiB that a follower forwards at %d Mbit/s crosses each link once',
  async (mbit) => {
    const cluster = await new SmallCluster(() => {}, { requestTimeoutMs: 20_000 }).ready(2_000)
    const { network } = cluster
    const follower = cluster.servers.find((server) => server !== cluster.leader)
    const small = (command: string) => {
      follower?.replica?.write(
        Buffer.from(command),
        waiterOf(new ClientState(), () => {}),
      )
    }
    small('set k 0 0 1\r\n1\r\n') // it has a session from here on
    await cluster.pass(1_500)
    for (const { name } of cluster.hosts) {
      network.thinTo.set(name, (mbit * 1_000) / 8)
      network.slowTo.set(name, Math.min(500, 2_000 / mbit))
    }
    network.deliveredBytes = 0
    const set = `set k 0 0 ${VALUE_BYTES}\r\n${'v'.repeat(VALUE_BYTES)}\r\n`
    const outcomes: string[] = []
    const done = ({ kind }: { kind: string }) => void outcomes.push(kind)
    follower?.replica?.write(Buffer.from(set), waiterOf(new ClientState(), done))
    await cluster.pass(20_000)
    expect(outcomes).toEqual(['applied'])
    // To the leader, and from there to two followers.
    expect(network.deliveredBytes).toBeLessThan(3.3 * VALUE_BYTES)
  },
)

/** So many clients write through this server, one request after the other. @returns what came of them so far. */
function keepWriting(
  { world }: SmallCluster,
  server: ServerProcess | undefined,
  clients: number,
  bytes: number,
  pauseMs: number,
) {
  const counts = { applied: 0, notStored: 0, unknown: 0 }
  for (let client = 0; client < clients; client++) {
    const lane = new ClientState()
    const set = Buffer.from(`set k${client} 0 0 ${bytes}\r\n${'v'.repeat(bytes)}\r\n`)
    const done = ({ kind }: { kind: string }) => {
      counts[kind as keyof typeof counts]++
      world.after(pauseMs, next)
    }
    const next = () => server?.replica?.write(set, waiterOf(lane, done))
    next()
  }
  return counts
}

test('a busy follower recovers when the leader loses a batch on an open connection', async () => {
  const cluster = new SmallCluster()
  await cluster.settle()
  const follower = cluster.servers.find((server) => server !== cluster.leader)
  const counts = keepWriting(cluster, follower, 1, 10, 50)
  keepWriting(cluster, follower, 5, 10, 70)
  await cluster.pass(2_000)
  // The follower sees the same if a refusal is sent on a connection that it has already closed.
  const replica = cluster.leader?.replica as Replica
  const receive = replica.receive.bind(replica)
  replica.receive = (message) => {
    if (message.type === 'forward') replica.receive = receive
    else receive(message)
  }
  await cluster.pass(5_000)
  const before = { ...counts }
  await cluster.pass(5_000)
  expect(counts.applied).toBeGreaterThan(before.applied + 50)
  expect([counts.notStored, counts.unknown]).toEqual([before.notStored, before.unknown])
})

/** So many clients of one follower write without a pause. @returns how many sets were made in 20 s. */
async function setsMade(clients: number, bytes: number, mbit: number, syncMs = 0) {
  const cluster = await new SmallCluster(() => {}, { requestTimeoutMs: 5_000 }).ready(3_000)
  const { network } = cluster
  for (const host of cluster.hosts) {
    network.thinTo.set(host.name, (mbit * 1_000) / 8)
    if (syncMs > 0) host.syncDelayMs = [0.9 * syncMs, syncMs]
  }
  const follower = cluster.servers.find((server) => server !== cluster.leader)
  const counts = keepWriting(cluster, follower, clients, bytes, 1)
  network.deliveredBytes = 0
  await cluster.pass(20_000)

  return counts
}

longTest.each([[8, 1_000_000, 100, 0]])(
  '%d clients writing %d bytes at %d Mbit/s, with syncs of %d ms, use most of the link',
  async (...load) => {
    const [, bytes, mbit] = load
    const { unknown, applied } = await setsMade(...load)
    expect(unknown).toBe(0)
    expect(applied).toBeGreaterThan((0.8 * 20 * mbit * 1e6) / 8 / bytes)
  },
)

/** Writes wait while a server that was away catches up. @returns how many bytes cross the network for each. */
async function madeWhileHeld(settings: object, clients: number, bytes: number) {
  const cluster = new SmallCluster(() => {}, {
    requestTimeoutMs: 5_000,
    segmentBytes: 100_000_000,
    ...settings,
  })
  await cluster.settle()
  await cluster.pass(3_000)
  const [follower, away] = cluster.servers.filter((server) => server !== cluster.leader)
  const counts = keepWriting(cluster, follower, clients, bytes, 100)
  away?.kill(2_000)
  cluster.network.thinTo.set(away?.host.name ?? '', 2_000)
  await cluster.pass(4_000)
  const before = { ...counts }
  cluster.network.deliveredBytes = 0
  await cluster.pass(4_000)
  const applied = counts.applied - before.applied
  return cluster.network.deliveredBytes / Math.max(1, applied)
}

longTest('throttled writes are not resent repeatedly', async () => {
  // Three times is the least: to the leader, and to two followers.
  expect(await madeWhileHeld({}, 100, 100_000)).toBeLessThan(1_000_000)
})

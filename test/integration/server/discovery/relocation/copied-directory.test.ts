/** Simulated servers whose data directory is copied, or that restart at another location. */
import { expect, test } from 'vitest'
import type { Io } from '../../../../../src/io/io.ts'
import { confirmMoved } from '../../../../../src/server/discovery/relocation/moved.ts'
import { ClientState, waiterOf } from '../../../../../src/server/requests/writes.ts'
import {
  BalancerProcess,
  DATA,
  ServerProcess,
  type Settings,
} from '../../../../simulation/harness/clusters/processes.ts'
import { SETTINGS } from '../../../../simulation/harness/clusters/small-cluster.ts'
import { SimNetwork } from '../../../../simulation/harness/environment/network.ts'
import { World } from '../../../../simulation/harness/environment/world.ts'

const RELOCATION_SETTINGS: Settings = { ...SETTINGS, evictAfterMs: 60_000, batchBytes: 0 }

class RelocationCluster {
  readonly world = new World(1)
  readonly network = new SimNetwork(this.world)
  readonly balancer = new BalancerProcess(this.world, this.network, 'lb')
  readonly servers: ServerProcess[] = []
  /** What processes said as they ended. */
  readonly ends: string[] = []

  static async start(count: number): Promise<RelocationCluster> {
    const cluster = new RelocationCluster()
    const { world } = cluster
    // Few things happen here, and promises would wait for the next.
    world.onEvent = () => {
      world.hasPromises = true
    }
    cluster.balancer.startAfter(0)
    for (let at = 1; at <= count; at++) cluster.add(`s${at}`).startAfter(0)
    await cluster.until(() => cluster.voterCount === count)
    return cluster
  }

  add(name: string): ServerProcess {
    const server = new ServerProcess(
      this.world,
      this.network,
      name,
      ['lb'],
      RELOCATION_SETTINGS,
      ({ host }, error) => void this.ends.push(`${host.name}: ${error.message}`),
    )
    this.servers.push(server)
    return server
  }

  /** On another machine, with a copy of its disk; it itself is not stopped. */
  copy({ host }: ServerProcess, isClone = false): ServerProcess {
    const copy = this.add(`${host.name}'`)
    copy.host.disk = host.disk.copied(copy.host.diskOptions, isClone)
    return copy
  }

  get leader(): ServerProcess | undefined {
    return this.servers.find(({ replica }) => replica?.raft.role === 'leader')
  }

  get follower(): ServerProcess {
    const found = this.servers.find(({ replica }) => replica?.raft.role === 'follower')
    if (!found) throw new Error('no follower')
    return found
  }

  get voterCount(): number {
    return this.leader?.replica?.raft.config.members.filter(({ voter }) => voter).length ?? 0
  }

  run(ms: number): Promise<void> {
    return this.world.runUntil(this.world.nowMs + ms)
  }

  /** @returns how long it took. */
  async until(isDone: () => boolean, withinMs = 30_000): Promise<number> {
    const sinceMs = this.world.nowMs
    await this.world.runUntil(sinceMs + withinMs, isDone)
    expect(isDone()).toBe(true)
    return this.world.nowMs - sinceMs
  }

  /** Somebody does something there while the server does not run. */
  async atMachine<T>({ host }: ServerProcess, what: (io: Io) => Promise<T>): Promise<T> {
    const done = what(host.boot())
    await this.run(100)
    const result = await done
    host.kill()
    return result
  }

  /** Whether a server has what its leader has. */
  follows({ replica }: ServerProcess): boolean {
    const commitIndex = this.leader?.replica?.raft.log.commitIndex ?? Infinity
    return (
      replica?.raft.leaderId === this.leader?.id && replica?.machine.appliedIndex === commitIndex
    )
  }
}

const NEVER_MS = 1e9

test.each([false, true])(
  'a copy exits while its original runs, and reports where that is (a clone: %s)',
  async (isClone) => {
    const cluster = await RelocationCluster.start(3)
    const { follower } = cluster
    const copy = cluster.copy(follower, isClone)
    copy.startAfter(0)
    await cluster.until(() => cluster.ends.length > 0, 5_000)
    expect(cluster.ends[0]).toMatch(
      `${copy.host.name}: another process runs as server ${follower.id}, at ${follower.host.name}:6001`,
    )
    expect(copy.replica).toBe(null)
    expect(cluster.follows(follower)).toBe(true)
  },
)

test('a moved directory soon votes again, and its original must then exit', async () => {
  const cluster = await RelocationCluster.start(3)
  const { follower } = cluster
  follower.kill(NEVER_MS)
  const moved = cluster.copy(follower)
  moved.startAfter(0)
  // The simulator's election timeout is twice the real one: two of these, and a start.
  expect(await cluster.until(() => cluster.follows(moved))).toBeLessThan(4_000)
  expect(moved.id).toBe(follower.id)
  expect(cluster.ends).toEqual([])

  follower.startAfter(0) // as somebody's machine does that was off
  await cluster.until(() => cluster.ends.length > 0, 1_000)
  expect(cluster.ends[0]).toContain(`${follower.host.name}: another process runs as server`)
  follower.kill(NEVER_MS)
  await cluster.until(() => cluster.follows(moved))
})

test('if a voter is down, a moved server waits, reports it, and an operator can confirm it', async () => {
  const cluster = await RelocationCluster.start(3)
  const [gone, server] = cluster.servers.filter((each) => each !== cluster.leader)
  if (!gone || !server) throw new Error('three expected')
  gone.kill(NEVER_MS)
  server.kill(NEVER_MS)
  const moved = cluster.copy(server)
  moved.startAfter(0)
  await cluster.run(10_000)
  expect(moved.replica).toBe(null)
  expect(moved.server?.gateway.whyNoLocalReads).toContain(`waits until ${gone.id} confirms`)
  expect(moved.server?.gateway.whyNoLocalReads).toContain('raftcached moved data')
  expect(cluster.leader).toBe(undefined)

  moved.kill(NEVER_MS)
  const { why } = await cluster.atMachine(moved, (io) => confirmMoved(io, DATA))
  expect(why).toBe('its files were copied')
  moved.startAfter(0)
  await cluster.until(() => cluster.leader !== undefined && cluster.follows(moved))
})

test.each([2, 3])('%i servers that were all moved at once confirm each other', async (count) => {
  const cluster = await RelocationCluster.start(count)
  const before = [...cluster.servers]
  for (const server of before) server.kill(NEVER_MS)
  const moved = before.map((server) => cluster.copy(server))
  for (const server of moved) server.startAfter(0)
  // They are at other addresses: the load balancer has to say where.
  await cluster.until(() => moved.every((server) => cluster.follows(server)))
  expect(cluster.ends).toEqual([])
})

test('a server at a new address announces it to its peers when no load balancer is up', async () => {
  const cluster = await RelocationCluster.start(3)
  const { follower } = cluster
  cluster.balancer.kill(NEVER_MS)
  follower.kill(NEVER_MS)
  const moved = cluster.copy(follower)
  moved.startAfter(0)
  await cluster.until(() => cluster.follows(moved), 12_000)
  const sip = () => moved.replica?.raft.config.members.find(({ id }) => id === moved.id)?.sip
  await cluster.until(() => sip() === moved.host.name)
})

test('of two servers that cannot detect that they are copies, the later one is stopped', async () => {
  const cluster = await RelocationCluster.start(3)
  const { follower } = cluster
  cluster.balancer.kill(NEVER_MS)
  const copy = cluster.copy(follower)
  // As one that a version without this file has written, or a clone of the whole machine.
  await cluster.atMachine(copy, ({ disk }) => disk.remove(`${DATA}/place`))
  copy.startAfter(0)
  await cluster.until(() => cluster.ends.length > 0, 20_000)
  expect(cluster.ends[0]).toContain(`${copy.host.name}: another process runs as server`)
  copy.kill(NEVER_MS)
  await cluster.until(() => cluster.follows(follower))

  // What that one acknowledged meanwhile the copy has not: once it is gone others have to say so.
  follower.kill(NEVER_MS)
  copy.startAfter(0)
  await cluster.until(() => copy.server?.gateway.whyNoLocalReads?.includes('confirm') === true)
  await cluster.until(() => cluster.follows(copy))
})

test('an older copy confirmed by an operator after clock skew votes from its second start', async () => {
  const cluster = await RelocationCluster.start(3)
  const { follower } = cluster
  const older = cluster.copy(follower)
  follower.kill(NEVER_MS)
  const moved = cluster.copy(follower)
  for (const { host } of cluster.servers) host.setWallClock(7_200_000)
  moved.startAfter(0)
  await cluster.until(() => cluster.follows(moved))
  moved.kill(NEVER_MS)
  for (const { host } of cluster.servers) host.setWallClock(-7_200_000)

  await cluster.atMachine(older, (io) => confirmMoved(io, DATA))
  older.startAfter(0)
  await cluster.until(() => cluster.ends.length > 0)
  older.kill(NEVER_MS)
  older.startAfter(0)
  await cluster.until(() => cluster.follows(older))
})

test('an unconfirmed server that is stopped before loading its data exits', async () => {
  const cluster = await RelocationCluster.start(3)
  const [server] = cluster.servers
  if (!server) throw new Error('three expected')
  for (const each of cluster.servers) each.kill(NEVER_MS)
  const moved = cluster.copy(server)
  moved.startAfter(0)
  await cluster.until(() => moved.server !== null)
  moved.stopCleanly(NEVER_MS)
  await cluster.until(() => !moved.host.isUp, 5_000)
})

test.each([
  ['had to end', true],
  ['was off', false],
])(
  'an original that %s does not resume its identity after a power cut until peers confirm it',
  async (_, isBack) => {
    const cluster = await RelocationCluster.start(3)
    const { follower: original, leader } = cluster
    const third = cluster.servers.find((each) => each !== original && each !== leader)
    if (!leader || !third) throw new Error('three expected')
    cluster.balancer.kill(NEVER_MS)
    original.kill(NEVER_MS)
    const moved = cluster.copy(original)
    moved.startAfter(0)
    await cluster.until(() => cluster.follows(moved))
    if (isBack) original.startAfter(0) // as often as it ends
    await cluster.until(() => !isBack || cluster.ends.length > 1)

    third.kill(NEVER_MS)
    const outcomes: string[] = []
    const waiter = waiterOf(new ClientState(), ({ kind }) => void outcomes.push(kind))
    cluster.leader?.replica?.write(Buffer.from('set k 0 0 1\r\nx\r\n'), waiter)
    await cluster.until(() => outcomes.length > 0)
    expect(outcomes).toEqual(['applied'])

    for (const server of cluster.servers) server.kill(NEVER_MS)
    for (const server of [original, third]) server.startAfter(0)
    await cluster.run(20_000)
    expect(cluster.leader).toBe(undefined)
    for (const server of [leader, moved]) server.startAfter(0)
    await cluster.until(() => third.replica?.machine.get('k') !== undefined)
  },
)

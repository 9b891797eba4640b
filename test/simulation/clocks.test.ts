/** Items live as long as they shall, whatever is done to the clocks of the servers' machines. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { readKeystore, wallTimeOf } from '../../src/server/keystore/keystore-file.ts'
import { PROBE_BYTES_MAX } from '../../src/server/raft/progress.ts'
import { Raft } from '../../src/server/raft/raft.ts'
import type { Entry } from '../../src/server/raft/types.ts'
import type { MemoryDisk } from '../support/io/memory-disk.ts'
import { DATA, type ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

const HOUR_MS = 3_600_000
/** Longer than an item of ten minutes lives. */
const NAP_MS = 700_000
const STORED = 'STORED\r\n'
const NONE = 'END\r\n'
const HELD = 'VALUE k 0 1\r\nx\r\nEND\r\n'

function setClocks(cluster: SmallCluster, ms: number): void {
  for (const host of cluster.hosts) host.setWallClock(ms)
}

/** Unix time by the clock of a client, which nobody sets, in so many seconds. */
function unixTimeIn(cluster: SmallCluster, seconds: number): number {
  return 1_800_000_000 + Math.floor(cluster.world.nowMs / 1_000) + seconds
}

const set = (exptime: number) => `set k 0 ${exptime} 1\r\nx\r\n`

async function restartAll(cluster: SmallCluster): Promise<void> {
  for (const server of cluster.servers) server.kill(100)
  await cluster.pass(200)
}

/** The leader reports its time every second. Dropping the reports keeps that interval open. */
function dropTimeReports(): void {
  const reports = vi.spyOn(Raft.prototype, 'timeReported').mockImplementation(() => {})
  onTestFinished(() => reports.mockRestore())
}

/** Keeps the entries from that log time on from a server. @returns a function that ends the fault. */
function withholdEntries(server: ServerProcess, fromMs: number): () => void {
  const { step } = Raft.prototype
  const spy = vi.spyOn(Raft.prototype, 'step')
  spy.mockImplementation(function (this: Raft<Entry>, message) {
    const isRecent =
      message.type === 'append' && message.entries.some(({ timeMs }) => timeMs >= fromMs)
    if (!isRecent || message.to !== server.id) step.call(this, message)
  })
  const end = () => spy.mockRestore()
  onTestFinished(end)
  return end
}

test('an absolute expiry keeps its meaning after clocks that were ahead are corrected', async () => {
  const cluster = new SmallCluster((made) => setClocks(made, 2 * HOUR_MS))
  await cluster.settle()
  await cluster.ask('set other 0 0 1\r\nx\r\n')
  setClocks(cluster, -2 * HOUR_MS)
  await cluster.pass(1_000)
  await restartAll(cluster)
  expect(await cluster.ask(set(unixTimeIn(cluster, 60)))).toBe(STORED)
  expect(await cluster.ask('get k\r\n', undefined, NONE)).toBe(HELD)
  await cluster.pass(50_000)
  expect(await cluster.ask('get k\r\n', undefined, NONE)).toBe(HELD)
  await cluster.pass(13_000)
  expect(await cluster.ask('get k\r\n')).toBe(NONE)
})

test.each([
  ['ahead', 8 * HOUR_MS],
  ['back', -8 * HOUR_MS],
])('a TTL measures elapsed time when clocks are set %s while the servers run', async (_, ms) => {
  const cluster = new SmallCluster()
  await cluster.settle()
  expect(await cluster.ask(set(60))).toBe(STORED)
  setClocks(cluster, ms)
  await cluster.pass(2_000)
  cluster.leader?.kill(1_000)
  await cluster.pass(10_000)
  expect(await cluster.ask('get k\r\n', cluster.servers[1])).toBe(HELD)
  await restartAll(cluster)
  await cluster.pass(30_000)
  expect(await cluster.ask('get k\r\n')).toBe(HELD)
  await cluster.pass(20_000)
  expect(await cluster.ask('get k\r\n')).toBe(NONE)
  // Seen expired, it does not return, whatever clocks say next.
  setClocks(cluster, -2 * ms)
  await restartAll(cluster)
  expect(await cluster.ask('get k\r\n')).toBe(NONE)
})

test('time passes while machines are suspended', async () => {
  const cluster = new SmallCluster()
  await cluster.settle()
  expect(await cluster.ask(set(600))).toBe(STORED)
  for (const host of cluster.hosts) host.suspend()
  await cluster.pass(NAP_MS)
  for (const host of cluster.hosts) host.resume()
  await cluster.pass(5_000)
  expect(await cluster.ask('get k\r\n')).toBe(NONE)
})

test('time passes while machines are switched off', async () => {
  const cluster = new SmallCluster()
  await cluster.settle()
  expect(await cluster.ask(set(600))).toBe(STORED)
  await cluster.pass(2_000)
  for (const server of cluster.servers) {
    server.losePower({ contents: 'lose', names: 'lose' }, NAP_MS)
  }
  await cluster.pass(NAP_MS + 5_000)
  expect(await cluster.ask('get k\r\n')).toBe(NONE)
})

test('a server with a wrong clock uses the time of the majority', async () => {
  const cluster = new SmallCluster()
  await cluster.settle()
  for (const ms of [-10_000 * HOUR_MS, 10_000 * HOUR_MS]) {
    for (const server of cluster.servers) {
      server.host.setWallClock(ms)
      await cluster.pass(5_000)
      const aheadMs = (server.server?.gateway.unixMs ?? 0) - 1_000 * unixTimeIn(cluster, 0)
      expect(Math.abs(aheadMs)).toBeLessThan(3_000)
      server.host.setWallClock(-ms)
      await cluster.pass(5_000)
    }
  }
})

test('new voters whose clocks are ahead expire nothing early after an election', async () => {
  dropTimeReports()
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 5)
  const joining = cluster.servers.slice(2)
  for (const server of joining) {
    server.host.setWallClock(8 * HOUR_MS)
    server.startAfter(10_000)
  }
  await cluster.pass(5_000)
  expect(await cluster.ask(set(600))).toBe(STORED)
  const haveJoined = () =>
    joining.every(
      ({ replica }) => replica?.raft.config.members.filter(({ voter }) => voter).length === 5,
    )
  await cluster.world.runFor(20_000, haveJoined)
  expect(haveJoined()).toBe(true)
  for (const server of cluster.servers.slice(0, 2)) server.kill(NAP_MS)
  await cluster.pass(5_000)
  expect(await cluster.ask('get k\r\n', joining[0])).toBe(HELD)
})

test.each([
  ['entries', 'pause'],
  ['entries', 'restart'],
  ['snapshot', 'pause'],
  ['snapshot', 'restart'],
])(
  'a new voter with only its old %s expires nothing late after a %s and an election',
  async (source, outage) => {
    dropTimeReports()
    const settings = source === 'snapshot' ? { segmentBytes: PROBE_BYTES_MAX } : {}
    const cluster = new SmallCluster(() => {}, settings)
    const joining = cluster.servers[2] as ServerProcess
    joining.startAfter(35_000)
    await cluster.pass(5_000)
    expect(await cluster.ask(set(80))).toBe(STORED)
    const expiryMs = cluster.world.nowMs + 80_000
    const padding = `set padding 0 0 ${PROBE_BYTES_MAX}\r\n${'x'.repeat(PROBE_BYTES_MAX)}\r\n`
    for (let count = 0; count < 6; count++) await cluster.ask(padding)
    if (source === 'snapshot') void cluster.leader?.replica?.keystore.writeNow()
    await cluster.pass(25_000)

    const deliverEntries = withholdEntries(joining, cluster.leader?.replica?.raft.logTimeMs ?? 0)
    await cluster.settle()
    await cluster.pass(20)
    expect(joining.replica?.raft.log.base.index !== 0).toBe(source === 'snapshot')
    if (outage === 'restart') joining.kill(30_000)
    else joining.host.pause()
    await cluster.pass(29_900)
    cluster.leader?.kill(NAP_MS)
    deliverEntries()
    joining.host.resume()

    await cluster.pass(expiryMs - 3_000 - cluster.world.nowMs)
    expect(await cluster.ask('get k\r\n', joining)).toBe(HELD)
    await cluster.pass(6_000)
    expect(await cluster.ask('get k\r\n', joining)).toBe(NONE)
  },
)

test('a backup records the time of the majority, even if a follower with a wrong clock made it', async () => {
  const cluster = new SmallCluster()
  await cluster.settle()
  await cluster.ask(set(600))
  const follower = cluster.servers.find((server) => server !== cluster.leader)
  follower?.host.setWallClock(-8 * HOUR_MS)
  await cluster.pass(3_000)
  void follower?.replica?.keystore.writeNow()
  await cluster.pass(1_000)
  const disk = follower?.host.disk as MemoryDisk
  const header = await readKeystore(disk, `${DATA}/groups/0/keystore`, () => {})
  const wallMs = header ? wallTimeOf(header, header.timeMs) : 0
  const nowMs = cluster.leader?.host.wallMs ?? 0
  expect(Math.abs(nowMs - wallMs)).toBeLessThan(5_000)
})

/** Real releases that are too old to run beside this version, and the two ways forward from them. */
import { readFileSync, writeFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { HASHES, widthOf } from '../../../src/protocol/cluster/hash-ranges.ts'
import { UPGRADE_ADVICE } from '../../../src/protocol/cluster/versions.ts'
import { LOOPBACK, type Place, type ServerProcess, TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { stopAfterTest } from '../../support/fixtures.ts'
import { keysOf, missingItems, storeItems } from '../../support/items.ts'
import { placeOf } from '../../support/other-build.ts'
import { runCli, tryCli } from '../../support/run-cli.ts'
import { TestTokenCluster, tokenOf } from '../../support/token-cluster.ts'
import { buildRelease, PREVIOUS_RELEASE, REFUSED_RELEASE } from './build.ts'

const SLOW = { timeout: 300_000 }
const READY_MS = 60_000
const EARLY = keysOf('session:', 50)
const LATE = keysOf('session:', 50, EARLY.length)

/** `raftcached status` wraps its lines. */
async function awaitAdviceInStatus(...flags: string[]): Promise<void> {
  const hasAdvice = async () => {
    const { stdout } = await tryCli('store', ['status', ...flags])
    return stdout.replace(/\s+/g, ' ').includes(UPGRADE_ADVICE)
  }
  await eventually('the advice in the status', hasAdvice, READY_MS)
}

async function expectItems(servers: readonly ServerProcess[], keys: readonly string[]) {
  for (const { cport } of servers) {
    const hasAll = async () => (await missingItems(cport, keys)).length === 0
    await eventually(`all items at ${cport}`, hasAll, READY_MS)
  }
}

/** Repeats the writes until a leader accepts them. */
async function store({ cport }: ServerProcess, keys: readonly string[]): Promise<void> {
  for (let at = 0; at < keys.length; at += 1_000) {
    const batch = keys.slice(at, at + 1_000)
    await eventually('the writes', () => storeItems(cport, batch).then(() => true), READY_MS)
  }
}

describe('a token cluster of the release before the previous one', () => {
  async function form(): Promise<TestTokenCluster> {
    const cluster = stopAfterTest(new TestTokenCluster())
    const release = placeOf(await buildRelease(REFUSED_RELEASE))
    for (let count = 0; count < 3; count++) await cluster.addServer(release)
    await cluster.startAlone(['--keep', 'session:', '--cache-mode'], READY_MS)
    await cluster.grow(READY_MS)
    await store(await cluster.leader(), EARLY)
    return cluster
  }

  async function install(cluster: TestTokenCluster, machine: ServerProcess, build: Place) {
    machine.place = build
    await cluster.restartServer(machine)
  }

  /** Its first machine has been upgraded to this version by mistake. */
  async function formRefused(): Promise<[TestTokenCluster, ServerProcess]> {
    const cluster = await form()
    const [first] = cluster.servers as [ServerProcess]
    await install(cluster, first, LOOPBACK)
    await eventually('the advice in the log', () => cluster.log.includes(UPGRADE_ADVICE), READY_MS)
    await awaitAdviceInStatus('--server', `127.0.0.1:${first.cport}`)
    return [cluster, first]
  }

  test('is refused, and then upgraded through the previous release', SLOW, async () => {
    const [cluster] = await formRefused()
    await store(cluster.servers[1] as ServerProcess, LATE)
    for (const build of [placeOf(await buildRelease(PREVIOUS_RELEASE)), LOOPBACK]) {
      for (const machine of cluster.servers) {
        await install(cluster, machine, build)
        await cluster.ready(READY_MS)
      }
    }
    await expectItems(cluster.servers, [...EARLY, ...LATE])
  })

  test('is refused, and then stopped and started with this version', SLOW, async () => {
    const [cluster, first] = await formRefused()
    await store(cluster.servers[1] as ServerProcess, LATE)
    await Promise.all(cluster.servers.map((machine) => cluster.killServer(machine, 'SIGTERM')))
    for (const machine of cluster.servers) await install(cluster, machine, LOOPBACK)
    await cluster.ready(READY_MS)
    await expectItems(cluster.servers, [...EARLY, ...LATE])
    await cluster.runAt(first, 'status', '--wait')
  })

  test('is not joined by a machine of this version', SLOW, async () => {
    const cluster = await form()
    const token = readFileSync(tokenOf(cluster.servers[0] as ServerProcess))
    const joining = await cluster.addServer()
    writeFileSync(tokenOf(joining), token)
    cluster.startServer(joining)
    await eventually('the advice in the log', () => cluster.log.includes(UPGRADE_ADVICE), READY_MS)
    expect((await cluster.statusAt(await cluster.leader())).members).toHaveLength(3)
  })
})

describe('a cluster with a load balancer', () => {
  /** @returns `upgrade`, after which every start is one of this version. */
  async function launch(commit: string, serverCount: number, ...flags: string[]) {
    const release = placeOf(await buildRelease(commit))
    const place = { ...release, command: [...release.command] }
    const servers = Array.from({ length: serverCount }, () => place)
    const cluster = stopAfterTest(await TestCluster.launch({ balancer: place, servers }, ...flags))
    await cluster.ready(READY_MS)
    return { cluster, upgrade: () => void place.command.splice(0) }
  }

  test('is refused by a load balancer of this version, and both say so', SLOW, async () => {
    const { cluster, upgrade } = await launch(REFUSED_RELEASE, 3)
    upgrade()
    await cluster.killBalancer('SIGTERM')
    cluster.startBalancer()
    await awaitAdviceInStatus('--lbport', `${cluster.lbcport}`)
    await eventually("a server's report", () => cluster.log.includes('refuses this server'))
    expect(cluster.log.split(UPGRADE_ADVICE).length).toBeGreaterThan(2)
  })

  test.for(['e9968e6', REFUSED_RELEASE])(
    'of release %s serves with this version while a member stays down',
    SLOW,
    async (commit) => {
      const { cluster, upgrade } = await launch(commit, 3)
      const [leader, follower, down] = await cluster.leaderAndFollowers()
      await cluster.killServer(down)
      await store(leader, EARLY)
      await cluster.killAll()
      upgrade()
      cluster.startBalancer()
      for (const server of [leader, follower]) cluster.startServer(server)
      await store(follower, LATE)
      await expectItems([leader, follower], [...EARLY, ...LATE])
      cluster.startServer(down)
      await cluster.ready(READY_MS)
      await expectItems([down], [...EARLY, ...LATE])
    },
  )

  test('completes with this version a reshard in which it was killed', SLOW, async () => {
    const { cluster, upgrade } = await launch(REFUSED_RELEASE, 4)
    const keys = keysOf('key:', 20_000)
    await store(await cluster.leader(), keys)
    const reshard = ['shards', '2', '--lbport', `${cluster.lbcport}`]
    const interrupted = tryCli('store', [...reshard, '--timeout', '10000'])
    const hasMovedSome = async () => {
      const { shards } = await cluster.status()
      const width = widthOf(shards?.[1]?.ranges ?? [])
      return width > 0 && width < HASHES / 2
    }
    await eventually('the first keys have moved', hasMovedSome, READY_MS)
    await cluster.killAll()
    expect((await interrupted).code).not.toBe(0)

    upgrade()
    cluster.startBalancer()
    for (const server of cluster.servers) cluster.startServer(server)
    await eventually('the reshard', () => runCli('store', reshard), READY_MS)
    expect((await cluster.status()).shards).toHaveLength(2)
    await expectItems(cluster.servers, keys)
  })
})

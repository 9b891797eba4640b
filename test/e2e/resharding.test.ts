/**
 * One shard becomes three, and then two, while clients read, write and count, and servers die one at a time.
 *
 * With LONG=1 there are a million keys, and after them 512 MiB of long values. Then the test prints how long
 * requests took for keys that moved, and for those that stayed. KEYS sets the size of the run without kills.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { expect, onTestFailed, onTestFinished, test } from 'vitest'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import { isIn } from '../../src/protocol/cluster/hash-ranges.ts'
import { layoutOf, plannedRanges } from '../../src/protocol/cluster/layout.ts'
import { hashOf } from '../../src/protocol/key-hash.ts'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { fill, Reader } from '../support/known-values.ts'
import { longTest } from '../support/long.ts'
import { io } from '../support/processes.ts'
import { runCli } from '../support/run-cli.ts'

const IS_LONG = Boolean(process.env.LONG)
const LOOPBACK = { cip: '127.0.0.1', sip: '127.0.0.1', command: [] }

interface Plan {
  readonly keyCount: number
  readonly bytes: readonly [min: number, max: number]
  readonly serverCount: number
  readonly counts: readonly number[]
  readonly clientCount?: number
  /** Kill no servers, and keep the default request timeout. */
  readonly isCalm?: boolean
}

async function moveAll(plan: Plan): Promise<void> {
  const { keyCount, bytes, serverCount, counts, clientCount = 16, isCalm } = plan
  const servers = Array.from({ length: serverCount }, () => LOOPBACK)
  const flags = ['--memory-limit', '2g', ...(isCalm ? [] : ['--request-timeout', '20000'])]
  const cluster = await TestCluster.launch({ balancer: LOOPBACK, servers }, ...flags)
  onTestFinished(() => cluster.stop())
  onTestFailed(() => console.error(cluster.log.slice(-30_000)))
  await eventually(
    'all servers are members, and three of them voters',
    async () => {
      const members = (await cluster.status()).members.filter(({ alive }) => alive)
      const isMember = members.length === serverCount && members.every(({ cluster: id }) => id)
      return isMember && members.filter(({ voter }) => voter).length >= 3
    },
    90_000,
  )
  const at = (k: number) => cluster.servers[k % serverCount] as ServerProcess
  const values = { keyCount, bytes }
  await fill(at(0), values, isCalm ? 16 : undefined)
  const readers = Array.from({ length: clientCount }, (_, k) => new Reader(values, k, clientCount))
  const places = readers.map((_, k) => at(k))
  for (const [k, reader] of readers.entries()) {
    reader.mayLoseLeader = !isCalm
    reader.start(at(k))
  }

  /** Its clients go to another server first, as what is tested are the living ones. */
  const killOne = async () => {
    const victim = at(Math.floor(Math.random() * serverCount))
    const next = at(cluster.servers.indexOf(victim) + 1)
    for (const [k, client] of readers.entries()) {
      if (places[k] !== victim) continue
      await client.stop()
      places[k] = next
      client.start(next)
    }
    for (const reader of readers) reader.isDisturbed = true
    await cluster.killServer(victim)
    await delay(1_500)
    cluster.startServer(victim)
    // One that still waits for a snapshot is as good as dead, and the next kill would be the second of its shard.
    const committed = new Map<string | null, number>()
    await eventually(
      'the killed server is a member and up to date',
      async () => {
        await delay(IS_LONG ? 5_000 : 500)
        await fetchStatus(io, [{ host: '127.0.0.1', port: victim.cport }], 'server')
        const live = (await cluster.status()).members.filter(({ alive }) => alive)
        const self = live.find(({ cport }) => cport === victim.cport)
        const leader = live.find((each) => each.role === 'leader' && each.cluster === self?.cluster)
        if (!self?.appliedIndex || !leader?.commitIndex) return false
        // As of the look before: under load a follower is always a little behind.
        const index = committed.get(self.cluster) ?? leader.commitIndex
        committed.set(self.cluster, leader.commitIndex)
        return self.appliedIndex >= index
      },
      300_000,
    )
    for (const reader of readers) reader.isDisturbed = false
  }

  const ownerOf = (key: string, count: number) => {
    const shards = plannedRanges(layoutOf(count, counts[0] ?? 1))
    return shards.findIndex((ranges) => ranges.some((range) => isIn(range, hashOf(key))))
  }
  let before = 1
  for (const count of counts) {
    for (const reader of readers) {
      reader.isMoving = (key) => {
        return ownerOf(key, before) !== ownerOf(key, count)
      }
    }
    let isDone = false
    const args = ['shards', `${count}`, '--lbport', `${cluster.lbcport}`]
    const moving = runCli('store', args).finally(() => {
      isDone = true
    })
    const startMs = performance.now()
    moving.catch(() => {})
    let killCount = 0
    while (!isDone) {
      await delay((IS_LONG ? 10_000 : 3_000) * Math.random())
      expect(readers.flatMap(({ faults }) => faults)).toEqual([])
      if (isDone || isCalm) continue
      await killOne()
      killCount++
    }
    const { stdout } = await moving
    expect(stdout).toMatch(new RegExp(`^${before} to ${count} shards on \\d+ servers: about `))
    expect(stdout).toContain(`done: ${count} shards have equal parts`)
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(0)
    if (IS_LONG)
      console.log(
        `${before} to ${count} shards: ${seconds} s, ${killCount} killed; ${Reader.describe(readers)}`,
      )
    before = count
  }
  for (const client of readers) await client.stop()
  expect(readers.flatMap(({ faults }) => faults)).toEqual([])
  for (const reader of readers) await reader.checkAll(at(1))
}

test('resharding keeps values of 100 bytes', { timeout: 2_400_000 }, () => {
  return IS_LONG
    ? moveAll({ keyCount: 1_000_000, bytes: [100, 100], serverCount: 9, counts: [3, 2] })
    : moveAll({ keyCount: 3_000, bytes: [100, 100], serverCount: 6, counts: [2] })
})

longTest('no request fails at the default request timeout', { timeout: 2_400_000 }, () => {
  const keyCount = Number(process.env.KEYS ?? (IS_LONG ? 1_000_000 : 30_000))
  return moveAll({ keyCount, bytes: [100, 100], serverCount: 9, counts: [3, 2], isCalm: true })
})

longTest('resharding keeps values between 100 KiB and 1 MiB', { timeout: 2_400_000 }, () => {
  const bytes = [100 * 1_024, 1_024 * 1_024] as const
  const size = IS_LONG ? { keyCount: 954 } : { keyCount: 60, clientCount: 3 }
  return moveAll({ ...size, bytes, serverCount: 9, counts: [3, 2] })
})

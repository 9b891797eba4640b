/**
 * `flush_all` among writes to all shards: it removes every write acknowledged before it was sent,
 * and no write that began after its reply.
 */
import { expect, test } from 'vitest'
import { CLIENT_PORT } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { Host } from '../harness/environment/host.ts'

interface Version {
  readonly value: string
  readonly sentMs: number
  readonly endMs: number
}

test.each(chosenSeeds(1))(
  'flush_all removes exactly the earlier writes, in all shards: seed %d',
  async (seed) => {
    const cluster = new SmallCluster(() => {}, {}, seed, 2 + (seed % 2))
    const { world, network, servers } = cluster
    await cluster.settle()
    await cluster.pass(3_000)
    /** When flushes were sent, and when their reply came. */
    const flushes: { readonly sentMs: number; endMs: number }[] = []
    const wrong: string[] = []
    let isStopped = false
    let readCount = 0
    let flushCount = 0

    const talk = (name: string) => {
      let got = ''
      let asked: ((reply: string) => void) | null = null
      const io = new Host(world, network, name).boot()
      const stream = io.network.connect(
        { host: world.pick(servers).host.name, port: CLIENT_PORT },
        {
          onData: (chunk) => {
            got += chunk.toString('latin1')
            if (!/(STORED|END|OK|SERVER_ERROR.*)\r\n$/.test(got)) return
            const reply = got
            const done = asked
            got = ''
            asked = null
            done?.(reply)
          },
          onEnd: () => {},
          onClose: () => {},
        },
      )
      return (request: string, done: (reply: string) => void) => {
        asked = done
        stream.write(request)
      }
    }

    const write = (
      key: string,
      ask: ReturnType<typeof talk>,
      last: Version | null,
      nth: number,
    ) => {
      if (isStopped) return
      const next = (version: Version | null) =>
        world.after(world.between(0, 30), () => write(key, ask, version, nth + 1))
      const sentMs = world.nowMs
      if (!last || world.chance(0.3)) {
        return ask(`set ${key} 0 0 ${String(nth).length}\r\n${nth}\r\n`, (reply) => {
          next(reply === 'STORED\r\n' ? { value: String(nth), sentMs, endMs: world.nowMs } : null)
        })
      }
      ask(`get ${key}\r\n`, (reply) => {
        if (/SERVER_ERROR/.test(reply)) return next(last)
        readCount++
        const isThere = reply === `VALUE ${key} 0 ${last.value.length}\r\n${last.value}\r\nEND\r\n`
        const mayBeGone = flushes.some(({ endMs }) => endMs > last.sentMs)
        const mustBeGone = flushes.some((each) => each.sentMs > last.endMs && each.endMs < sentMs)
        const isRight = isThere ? !mustBeGone : reply === 'END\r\n' && mayBeGone
        if (!isRight)
          wrong.push(`${key} at ${sentMs.toFixed()}: ${reply}, last ${JSON.stringify(last)}`)
        next(isThere ? last : null)
      })
    }
    for (let at = 0; at < 12; at++) write(`k${at}`, talk(`c${at}`), null, 1)

    const flush = (ask: ReturnType<typeof talk>) => {
      if (isStopped) return
      const each = { sentMs: world.nowMs, endMs: Number.POSITIVE_INFINITY }
      flushes.push(each)
      ask('flush_all\r\n', (reply) => {
        // What has an unknown outcome may clear a shard at any later time.
        if (reply === 'OK\r\n') each.endMs = world.nowMs
        flushCount++
        world.after(world.between(0, 600), () => flush(ask))
      })
    }
    for (const name of ['f1', 'f2']) flush(talk(name))
    for (let round = 0; round < 4; round++) {
      await cluster.pass(world.between(500, 2_000))
      const { host } = world.pick(servers)
      if (world.chance(0.5)) host.setWallClock(world.pick([-3_600_000, 3_600_000]))
      else if (!host.isPaused) {
        host.pause()
        world.after(world.between(100, 1_000), () => host.resume())
      }
    }
    isStopped = true
    expect(wrong).toEqual([])
    expect([readCount > 100, flushCount > 5]).toEqual([true, true])
  },
)

test('a view does not pair a flush with hash ranges that the shard may have lost before it', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 2, 4)
  await cluster.pass(5_000)
  const { id: to = '', shards } = cluster.leaderOf(0)?.server ?? {}
  const view = shards?.gossip.views[1]
  if (!shards || !view?.leader) throw new Error('shard 1 has no leader')
  const beacon = { type: 'beacon', from: view.leader, to, asks: false, wants: 0 } as const
  // This server gossips its view, and the receiver confirms a flush for the ranges in it.
  const viewAfter = (stateIndex: number) => {
    shards.gossip.receiveBeacon({ ...beacon, summary: { ...view, stateIndex, flush: 7 } })
    return shards.gossip.views[1]
  }
  expect(viewAfter(view.stateIndex + 1)).toMatchObject({ state: view.state, flush: 0 })
  expect(viewAfter(view.stateIndex)).toMatchObject({ state: view.state, flush: 7 })
})

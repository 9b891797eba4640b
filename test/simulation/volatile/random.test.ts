/**
 * Clients use kept keys, evictable keys and locks through power losses, stalls, changes of `keep`,
 * starts with and without a volatile cache, and finally growth. SEEDS=1-500 draws more.
 */
import { expect, test } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { CRASH_POLICIES } from '../../support/io/memory-disk.ts'
import { configure as changeSetting } from '../cache/scenario.ts'
import { chosenSeeds } from '../calls/in-sim.ts'
import { byKey, findViolation, type HistoryEntry } from '../linearizability.ts'
import type { Operation, Reply } from '../model.ts'
import { startVolatile } from './server.ts'

const KEYS = ['session:1', 'session:2', 'page:1', 'page:2', 'either:1', 'session:except:1']
const KEEP_LISTS = [['session:'], ['session:', 'either:']]
/** The model lets an item with an expiry vanish at any time. */
const exptimeOf = (key: string) => (/^session:\d/.test(key) ? 0 : 100_000)

test.each(chosenSeeds(6))(
  'no kept key is lost, and no old value returns: seed %d',
  async (seed) => {
    const run = await startVolatile(seed, { segmentBytes: 4_000 })
    const { cluster, server, scenario } = run
    const { world } = cluster
    const except = ['session:except:']
    await run.restart({ except })
    const history: HistoryEntry[] = []
    const valuesByUnique = new Map<bigint, string>()
    const repeated: bigint[] = []
    let isRunning = true
    let count = 0

    const perform = async (client: Client, name: string, key: string) => {
      const [value, exptime] = [`v${count++}`, exptimeOf(key)]
      const options = { ttl: exptime }
      const status = (isDone: boolean, done: string, other: string) => ({
        status: isDone ? done : other,
      })
      const read = async (): Promise<Reply> => {
        const item = await client.gets(key)
        if (!item) return { status: 'END' }
        const known = valuesByUnique.get(item.casUnique) ?? String(item.value)
        if (known !== String(item.value)) repeated.push(item.casUnique)
        valuesByUnique.set(item.casUnique, known)
        return { status: 'VALUE', value: String(item.value) }
      }
      const [operation, call] = world.pick<[Operation, () => Promise<Reply>]>([
        [{ kind: 'get' }, read],
        [{ kind: 'get' }, read],
        [
          { kind: 'set', value, exptime },
          () => client.set(key, value, options).then(() => ({ status: 'STORED' })),
        ],
        [
          { kind: 'add', value, exptime },
          async () => status(await client.add(key, value, options), 'STORED', 'NOT_STORED'),
        ],
        [{ kind: 'delete' }, async () => status(await client.delete(key), 'DELETED', 'NOT_FOUND')],
      ])
      await record(name, key, operation, call)
    }
    const record = async (
      client: string,
      key: string,
      operation: Operation,
      call: () => Promise<Reply | undefined>,
    ) => {
      const entry: HistoryEntry = {
        key,
        client,
        operation,
        reply: undefined,
        startMs: world.nowMs,
        endMs: Infinity,
      }
      const reply = await call().catch((error) => (error.definite ? null : undefined))
      if (reply) Object.assign(entry, { reply, endMs: world.nowMs })
      if (reply !== null) history.push(entry)
    }
    const sleep = (ms: number) => new Promise<void>((resolve) => world.after(ms, resolve))
    const workers: Promise<void>[] = []
    for (const name of ['a', 'b', 'c']) {
      const client = await run.library(name)
      const work = async () => {
        for (; isRunning; await sleep(world.between(0, 30)))
          await perform(client, name, world.pick(KEYS))
      }
      workers.push(work())
    }
    const takeLock = () => {
      const [key, value] = [world.pick(['page:1', 'either:1']), `v${count++}`]
      const talk = scenario.connect(server)
      void record('locker', key, { kind: 'add', value, exptime: 100_000 }, async () => {
        talk.send(`ms ${key} ${value.length} ME H T100000\r\n${value}\r\n`)
        await sleep(300)
        const status = { 'HD\r\n': 'STORED', 'NS\r\n': 'NOT_STORED' }[talk.text]
        return status ? { status } : undefined
      })
    }
    const faults = [
      () =>
        run.restart(
          { except, keep: world.pick(KEEP_LISTS), isVolatile: world.chance(0.7) },
          world.pick(CRASH_POLICIES),
        ),
      () => run.restart({ except }, world.pick(CRASH_POLICIES)),
      () => cluster.ask(`eviction keep ${world.pick(KEEP_LISTS).join(' ')}\r\n`, server, 'end\r\n'),
      async () => {
        const resume = run.stall()
        await cluster.pass(world.between(50, 1_500))
        resume()
      },
      async () => {
        for (const stream of cluster.network.streams) if (world.chance(0.5)) stream.destroy()
      },
    ]
    for (let step = 0; step < 25; step++) {
      server.host.syncDelayMs = [0, world.pick([1, 20])]
      takeLock()
      await cluster.pass(world.between(0, 600))
      // Replies are lost for a moment, so that their writes are sent again.
      if (world.chance(0.5)) cluster.network.cuts.add(`s1>${world.pick(['a', 'b', 'c'])}`)
      await cluster.pass(world.between(0, 100))
      await world.pick(faults)()
      cluster.network.cuts.clear()
    }
    expect(await changeSetting(cluster, 'growth on')).toBe('done on')
    for (const each of cluster.servers) {
      each.overrides = each === server ? { isOnlyAddress: true } : {}
      each.kill(10)
      await cluster.pass(1_500)
    }
    await cluster.settle()
    server.kill(1_000)
    await cluster.pass(3_000)
    isRunning = false
    await cluster.pass(6_000)
    await Promise.all(workers)

    expect(history.filter(({ reply }) => reply?.status === 'VALUE').length).toBeGreaterThan(50)
    expect(repeated).toEqual([])
    for (const entries of byKey(history).values()) expect(findViolation(entries)).toBeNull()
  },
)

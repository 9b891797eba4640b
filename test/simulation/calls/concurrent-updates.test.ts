import { expect } from 'vitest'
import { type Client, connect, StoreError } from '../../../src/client/client.ts'
import { longTest } from '../../support/long.ts'
import { settlingPromises } from '../harness/clients/library-counters.ts'
import { chosenSeeds, started, within } from '../harness/clusters/with-library.ts'
import { Host } from '../harness/environment/host.ts'
import { faultsFor, USUAL_FAULTS } from '../harness/faults/scenario-faults.ts'

const seeds = chosenSeeds(1)
const KEYS = ['a', 'b', 'c']

longTest.each(seeds)(
  'concurrent updates of shared keys are applied at most once: seed %d',
  async (seed) => {
    const cluster = await started({ segmentBytes: seed % 2 ? 1e6 : 4_000 }, seed)
    const { world, network } = cluster
    const wrong: string[] = []
    const sure = new Set<string>()
    const unsure = new Set<string>()
    let sum = 0
    let openSum = 0
    let isStopped = false
    const hosts: Host[] = []

    const work = async (client: Client, name: string, sleep: (ms: number) => Promise<void>) => {
      for (let nth = 0; !isStopped; nth++) {
        await sleep(world.between(0, 300))
        const piece = `<${name}.${nth}>`
        const key = world.pick(KEYS)
        const timeoutMs = world.pick(seed % 3 === 0 ? [60_000] : [20, 500, 5_000, 60_000])
        const isIncr = world.chance(0.3)
        const isAppend = world.chance(0.5)
        try {
          if (isIncr) {
            await client.incr('sum', 1, { timeoutMs })
            sum++
          } else if (isAppend) {
            if (await client.append(key, piece, { timeoutMs })) sure.add(piece)
          } else {
            await client.update(key, (value) => `${value ?? ''}${piece}`, { timeoutMs })
            sure.add(piece)
          }
        } catch (error) {
          if (!(error instanceof StoreError)) throw error
          if (error.definite) continue
          if (timeoutMs === 60_000) wrong.push(error.message)
          if (isIncr) openSum++
          else unsure.add(piece)
        }
      }
    }

    const running: Promise<unknown>[] = []
    for (let at = 0; at < 4; at++) {
      const host = new Host(world, network, `c${at}`)
      hosts.push(host)
      const io = settlingPromises(world, host.boot())
      const sleep = (ms: number) =>
        new Promise<void>((resolve) => void io.timers.after(ms, resolve))
      const client = await within(cluster, 5_000, connect('lb:5002', { io }))
      if (at === 0) {
        await within(cluster, 5_000, client.set('sum', '0'))
        for (const key of KEYS) await within(cluster, 5_000, client.set(key, ''))
      }
      const lanes = Array.from({ length: 3 }, (_, lane) => work(client, `${at}.${lane}`, sleep))
      running.push(Promise.all(lanes).then(() => client.close()))
    }
    const names = hosts.map(({ name }) => name)
    const faults = faultsFor(cluster, names)
    const endMs = world.nowMs + 60_000
    while (world.nowMs < endMs) {
      await cluster.pass(world.between(200, 4_000))
      if (world.chance(0.2)) {
        const host = world.pick(hosts)
        if (host.isPaused) continue
        if (world.chance(0.5)) host.suspend()
        else host.pause()
        world.after(world.between(100, world.chance(0.3) ? 40_000 : 5_000), () => {
          world.hasPromises = true
          host.resume()
        })
      } else faults.injectAny(USUAL_FAULTS)
    }
    isStopped = true
    faults.stop()
    await within(cluster, 200_000, Promise.all(running))
    await cluster.pass(10_000)

    const machine = cluster.leader?.replica?.machine
    const pieces = KEYS.flatMap((key) => `${machine?.get(key)?.value}`.match(/<[^>]*>/g) ?? [])
    const there = new Set(pieces)
    if (there.size < pieces.length) wrong.push('a piece is there twice')
    for (const piece of sure) if (!there.has(piece)) wrong.push(`${piece} is lost`)
    for (const piece of there) {
      if (!sure.has(piece) && !unsure.has(piece)) wrong.push(`${piece} was definitely not stored`)
    }
    const total = Number(machine?.get('sum')?.value)
    if (total < sum || total > sum + openSum)
      wrong.push(`sum ${total}, not ${sum} to ${sum + openSum}`)
    expect(wrong).toEqual([])
    expect(Math.min(sure.size, sum)).toBeGreaterThan(10)
  },
)

import { expect, test } from 'vitest'
import { connect, StoreError } from '../../../src/client/client.ts'
import { chosenSeeds, started, within } from '../harness/clusters/with-library.ts'
import { faultsFor, USUAL_FAULTS } from '../harness/faults/scenario-faults.ts'
import { ProgramIo } from '../harness/runs/library-run.ts'

const seeds = chosenSeeds(2)

test.each(seeds)(
  'a write with an unknown outcome never takes effect after a later write: seed %d',
  async (seed) => {
    const cluster = await started({ segmentBytes: seed % 2 ? 1e6 : 4_000 }, seed)
    const { world } = cluster
    const program = new ProgramIo(world, cluster, 'c')
    const client = await within(cluster, 5_000, connect('lb:5002', { io: program.io }))
    const wrong: string[] = []
    let count = 0
    let unknownCount = 0
    let isStopped = false

    const work = async () => {
      let state: Record<string, string | null> = { a: null, b: null }
      while (!isStopped) {
        await program.sleep(world.between(0, world.chance(0.02) ? 70_000 : 50))
        count++
        const options = { timeoutMs: world.pick([2, 5, 20, 1_200, 60_000]) }
        const key = world.pick(['a', 'b'])
        const before = state[key] ?? null
        try {
          const kind = world.integer(0, 9)
          if (kind === 0) {
            await client.flushAll(options)
            state = { a: null, b: null }
          } else if (before === null || kind < 3) {
            await client.set(key, String(count), options)
            state[key] = String(count)
          } else {
            const sum = await client.incr(key, 1, options)
            state[key] = String(BigInt(before) + 1n)
            if (String(sum) !== state[key]) wrong.push(`incr ${key} of ${before} -> ${sum}`)
          }
        } catch (error) {
          if (!(error instanceof StoreError)) throw error
          if (error.definite) continue
          unknownCount++
          for (let isSure = false; !isSure;) {
            isSure = await client.set('marker', 'x', { timeoutMs: 300_000 }).then(
              () => true,
              () => false,
            )
          }
          const items = await client.get(['a', 'b'], { timeoutMs: 300_000 })
          state = { a: null, b: null }
          for (const [name, value] of items) state[name] = String(value)
        }
        if (!world.chance(0.3)) continue
        const items = await client.get(['a', 'b']).catch(() => null)
        if (!items) continue
        for (const name of ['a', 'b']) {
          const value = items.has(name) ? String(items.get(name)) : null
          if (value === state[name]) continue
          wrong.push(`${world.nowMs.toFixed()}: ${name} is ${value}, not ${state[name]}`)
          state[name] = value
        }
      }
    }

    const working = work().then(() => client.close())
    const faults = faultsFor(cluster, ['c'])
    const endMs = world.nowMs + 120_000
    while (world.nowMs < endMs) {
      await cluster.pass(world.between(200, 5_000))
      faults.injectAny(USUAL_FAULTS)
    }
    isStopped = true
    faults.stop()
    await within(cluster, 400_000, working)
    expect(wrong).toEqual([])
    expect(unknownCount).toBeGreaterThan(0)
  },
)

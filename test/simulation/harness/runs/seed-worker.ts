/** A child process of run-seeds.ts: runs each seed that it receives, and measures the CPU time. */
import { simulate } from '../plans/presets.ts'
import type { TimedResult } from './run-seeds.ts'

process.on('message', async (seed: number) => {
  const before = process.cpuUsage()
  const result = await simulate(seed)
  const { user, system } = process.cpuUsage(before)
  process.send?.({ ...result, cpuSeconds: (user + system) / 1e6 } satisfies TimedResult)
})

process.on('uncaughtException', (error) => {
  process.send?.(`${error.stack}`, () => process.exit(1))
})

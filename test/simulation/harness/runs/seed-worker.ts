/**
 * A child process of run-seeds.ts: runs each seed that it receives, and measures the CPU time.
 * Its optional argument is a bug to plant, as JSON.
 */
import { flushCompileCache } from 'node:module'
import { plant } from '../planted-bugs/plant.ts'
import type { TimedResult } from './run-seeds.ts'

process.on('uncaughtException', (error) => {
  process.send?.(`${error.stack}`, () => process.exit(1))
})

const [bug] = process.argv.slice(2)
if (bug !== undefined) plant(JSON.parse(bug))
// A static import would load the sources before they are patched.
const { simulate } = await import('../plans/presets.ts')
// Node.js writes the cache at the exit, but a worker is killed.
flushCompileCache()

process.on('message', async (seed: number) => {
  const before = process.cpuUsage()
  const result = await simulate(seed)
  const { user, system } = process.cpuUsage(before)
  process.send?.({ ...result, cpuSeconds: (user + system) / 1e6 } satisfies TimedResult)
})

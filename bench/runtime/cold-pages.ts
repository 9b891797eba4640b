/** Measures pages from a cold start, beside memcached and a bare Node.js server. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { median, medianRatio } from '../results.ts'
import { startMemcached } from '../systems/memcached.ts'
import { startNode, startServer, VOLATILE } from './servers.ts'

/** The requests at which the phases end. */
const PHASES = [1_000, 3_000, 10_000]

interface Page {
  readonly sent: number
  /** Microseconds at memcached, at bare Node.js, and at each build. */
  readonly times: readonly number[]
}

/** @returns the rows of a table. */
export async function measurePages(builds: readonly string[], rounds: number): Promise<string[][]> {
  const pages: Page[] = []
  const startsMs: number[][] = []
  for (let round = 0; round < rounds; round++) {
    const memcached = await startMemcached()
    const servers = [await startNode((port) => [join(import.meta.dirname, 'bare-cache.mjs'), port])]
    try {
      for (const build of builds) servers.push(await startServer(build, VOLATILE))
      const ports = [await memcached.leader(), ...servers].map(({ port }) => String(port))
      const args = ['bench/runtime/pages.py', String(PHASES.at(-1)), ...ports]
      pages.push(...JSON.parse((await promisify(execFile)('python3', args)).stdout))
      startsMs.push(servers.map(({ startMs }) => startMs))
    } finally {
      await Promise.all([memcached.stop(), ...servers.map(({ system }) => system.stop())])
    }
  }
  const rows = ['memcached', 'bare Node.js', ...builds].map((name, at) => {
    const phases = PHASES.map((end, phase) => {
      const own = pages.filter(({ sent }) => sent >= (PHASES[phase - 1] ?? 0) && sent < end)
      const timesAt = (server: number) => own.map(({ times }) => times[server] ?? 0)
      return `${median(timesAt(at)).toFixed(0)} (${medianRatio(timesAt(at), timesAt(1)).toFixed(2)})`
    })
    const start = at === 0 ? '-' : median(startsMs.map((each) => each[at - 1] ?? 0)).toFixed(0)
    return [name, ...phases, start]
  })
  return [
    ['us a page (of bare)', ...PHASES.map((end) => `to request ${end}`), 'start, ms'],
    ...rows,
  ]
}

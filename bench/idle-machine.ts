/** Waits until the servers of a benchmark have finished their background work. */
import { cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'

/** The CPU time that the idle clusters may use together. */
const IDLE_MS_PER_S = 500
const WAIT_S_MAX = 300

/** After a start, the members exchange the use of their items, which would slow the next measurement. */
export async function awaitIdleMachine(): Promise<void> {
  const busyMs = (): number => cpus().reduce((sum, { times }) => sum + times.user + times.sys, 0)
  for (let left = WAIT_S_MAX; left > 0; left--) {
    const beforeMs = busyMs()
    await sleep(1_000)
    if (busyMs() - beforeMs < IDLE_MS_PER_S) return
  }
  throw new Error('this machine stays busy: stop its other work')
}

/** Runs asynchronous code in simulated time. */
import { fail } from '../checks/invariants.ts'
import type { World } from '../environment/world.ts'

const LIMIT_MS = 300_000

/** Advances the world until the work has ended. */
export async function completeIn<T>(
  world: World,
  what: string,
  work: () => Promise<T>,
): Promise<T> {
  let ended: Promise<T> | undefined
  world.soon(() => {
    world.hasPromises = true
    const result = work()
    const onEnd = (): void => {
      ended = result
    }
    result.then(onEnd, onEnd)
  })
  await world.runFor(LIMIT_MS, () => ended !== undefined)
  return ended ?? fail('nothing waits for ever', what)
}

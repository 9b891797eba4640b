/** Programs that compete for a lock. Tokens must rise, and a release must spare a later holder. */
import type { Client } from '../../../../src/client/client.ts'
import { sleep, type Timers } from '../../../../src/io/io.ts'
import { fail } from '../checks/invariants.ts'
import type { World } from '../environment/world.ts'

const NAME = 'lock'
const PROGRAMS = 2
const HOLD_MS = [0, 1_500] as const
/** How often a holder's lock is deleted, so that it passes on while the holder still works. */
const DELETE_RATIO = 0.25

export async function takeLocks(
  world: World,
  timers: Timers,
  client: Client,
  isRunning: () => boolean,
): Promise<void> {
  let highest = 0n
  const takeOnce = async () => {
    const before = highest
    const lock = await client.lock(NAME, { expiresInS: 2, timeoutMs: 5_000 }).catch(() => null)
    if (!lock) return sleep(timers, 500)
    const { token } = lock
    if (token <= before) fail('fencing tokens rise', `${token} after ${before}`)
    if (token > highest) highest = token
    const deleting = world.chance(DELETE_RATIO) ? client.delete(NAME, { casUnique: token }) : null
    const isDeleted = await deleting?.catch(() => false)
    await sleep(timers, world.between(...HOLD_MS))
    const wasHeld = await lock.release().catch(() => false)
    if (isDeleted && wasHeld) fail('a holder releases only its own lock', `token ${token}`)
  }
  const run = async () => {
    while (isRunning()) await takeOnce()
  }
  await Promise.all(Array.from({ length: PROGRAMS }, run))
}

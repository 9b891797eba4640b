/**
 * The failover phase of the npm programs; ../program.ts describes the protocol with the test.
 *
 * The callbacks use one library object throughout. `set` and `increment` resolve when the library
 * reports success, and otherwise throw, in which case the write may still have been applied. `read`
 * returns an object with the values of the keys found.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'

/** Consecutive successes after `settled` that count as recovery. */
const RECOVERED = 20
const RECOVERY_MS = 30_000
/** Pause after each round, so that concurrent programs do not saturate the CPU. */
const PAUSE_MS = 10
const WAITING_PAUSE_MS = 50
const KEYS_A_READ = 50

/** The server's address, and the prefix of this program's keys. */
export const [address, prefix] = process.argv.slice(2)

const input = createInterface({ input: process.stdin })

/** Waits for the test's next line. */
async function heard(line) {
  const [got] = await once(input, 'line')
  assert.equal(got, line)
}

/** Polls until the item is gone: expiry takes a second, and log time may lag by another. */
export async function untilGone(read) {
  for (let tries = 0; (await read()) !== undefined; tries++) {
    assert.ok(tries < 300, 'an item with an expiry of a second is still there')
    await delay(50)
  }
}

export async function failover({ set, increment, read }) {
  const counter = `${prefix}counter`
  const stored = []
  let [failedSets, increments, failedIncrements, inARow] = [0, 0, 0, 0]
  let settledMs = 0
  await set(counter, 0)
  for (let n = 0; settledMs === 0 || inARow < RECOVERED; n++) {
    const failures = failedSets + failedIncrements
    await set(`${prefix}n${n}`, `value ${n}`).then(
      () => stored.push(n),
      () => failedSets++,
    )
    await increment(counter).then(
      () => increments++,
      () => failedIncrements++,
    )
    inARow = failures === failedSets + failedIncrements ? inARow + 1 : 0
    if (n === RECOVERED) {
      console.log('ready')
      await heard('write')
      void heard('settled').then(() => {
        settledMs = Date.now()
        inARow = 0
      })
      console.log('writing')
    }
    if (settledMs > 0) {
      assert.ok(Date.now() - settledMs < RECOVERY_MS, 'the library did not recover')
    }
    await delay(settledMs === 0 && n > RECOVERED ? WAITING_PAUSE_MS : PAUSE_MS)
  }

  for (let from = 0; from < stored.length; from += KEYS_A_READ) {
    const part = stored.slice(from, from + KEYS_A_READ)
    const found = await read(part.map((n) => `${prefix}n${n}`))
    for (const n of part) assert.equal(found[`${prefix}n${n}`], `value ${n}`)
  }
  const count = Number((await read([counter]))[counter])
  assert.ok(increments <= count && count <= increments + failedIncrements, `counter ${count}`)
  console.log(`kept ${stored.length + increments}, ${failedSets + failedIncrements} failed`)
  await heard('flush')
}

/** Exits explicitly, because the library may still hold connections open. */
export function done() {
  console.log('done')
  process.exit(0)
}

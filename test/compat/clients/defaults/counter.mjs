/** memjs or npm's memcached, as the first argument says. See ../proxy.test.ts for the protocol. */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'

const ROUND_MS_MAX = 15_000
const [library, address, prefix] = process.argv.slice(2)

const LIBRARIES = {
  memjs({ Client }) {
    // The default of 0.5 s is too short for a failover on a busy machine.
    const client = Client.create(address, { timeout: 5 })
    return {
      set: (key, value) => client.set(key, value, {}),
      get: async (key) => (await client.get(key)).value,
      increment: async (key) => (await client.increment(key, 1, {})).value,
    }
  },
  memcached(Memcached) {
    const client = new Memcached(address)
    const call = (method, ...args) => promisify(client[method]).apply(client, args)
    return {
      set: (key, value) => call('set', key, value, 0),
      get: (key) => call('get', key),
      increment: (key) => call('incr', key, 1),
    }
  },
}

const { set, get, increment } = LIBRARIES[library]((await import(library)).default)
let isStopped = false
process.stdin.once('data', () => {
  isStopped = true
})

async function play(round) {
  if (round === 1) await set(prefix, '0')
  await set(`${prefix}-value`, String(round))
  const got = [await increment(prefix), await get(`${prefix}-value`)].map(Number)
  assert.deepEqual(got, [round, round])
}

/** After a timeout, memjs may never settle a call, or throw from a timer. */
function inTime(call) {
  const late = delay(ROUND_MS_MAX).then(() => Promise.reject(new Error('no answer')))
  return Promise.race([call, late])
}

const errors = []
process.on('uncaughtException', (error) => errors.push(error.message))
let [rounds, slowestMs] = [0, 0]
while (!isStopped) {
  const beganMs = performance.now()
  await inTime(play(++rounds)).catch((error) => errors.push(error.message))
  slowestMs = Math.max(slowestMs, Math.round(performance.now() - beganMs))
  if (rounds === 20) console.log('ready')
  await delay(10)
}
console.log(JSON.stringify({ rounds, errors: errors.slice(0, 3), slowestMs }))
process.exit(0)

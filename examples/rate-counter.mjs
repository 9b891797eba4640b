/**
 * A per-caller rate limit, shared by all servers of a service.
 *
 *     node examples/rate-counter.mjs 127.0.0.1:5002
 *
 * Each time window has its own counter, which expires after the window. `incr` is atomic, so no two
 * requests get the same number and exactly the allowed number pass. The limiter fails open: if the
 * store is unreachable, requests pass.
 */
import { connect, StoreError } from 'raftcached'

const WINDOW_S = 60

/**
 * @param {import('raftcached').Client} client
 * @param {string} caller
 * @param {number} limit requests per window
 * @returns {Promise<boolean>} whether this request may pass.
 */
async function mayPass(client, caller, limit, nowMs = Date.now()) {
  const window = Math.floor(nowMs / 1_000 / WINDOW_S)
  try {
    const first = { initial: 1, expiresInS: 2 * WINDOW_S }
    return (await client.incr(`rate:${caller}:${window}`, 1, first)) <= BigInt(limit)
  } catch (error) {
    if (error instanceof StoreError && error.code !== 'invalid') return true
    throw error
  }
}

const client = await connect(process.argv[2] ?? '127.0.0.1:5002')
const caller = `caller-${process.pid}`
const nowMs = Date.now()

const answers = await Promise.all(
  Array.from({ length: 50 }, () => mayPass(client, caller, 10, nowMs)),
)
console.log(`of 50 requests at once ${answers.filter(Boolean).length} pass`)
const later = await mayPass(client, caller, 10, nowMs + 1_000 * WINDOW_S)
console.log(`in the next window one passes: ${later}`)
await client.close()

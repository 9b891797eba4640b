/**
 * A lock that several programs share, and a resource that checks its fencing token.
 *
 *     node examples/lock.mjs 127.0.0.1:5002
 */
import { setTimeout as delay } from 'node:timers/promises'
import { connect } from 'raftcached'

/** The protected resource, such as a file server. It checks only tokens, not locks. */
class Ledger {
  balance = 0
  #token = 0n

  write(balance, token) {
    if (token < this.#token) return false
    this.#token = token
    this.balance = balance
    return true
  }
}

const client = await connect(process.argv[2] ?? '127.0.0.1:5002')
const ledger = new Ledger()
const name = `lock:ledger-${process.pid}`

// Concurrent deposits lose no updates.
async function deposit() {
  const lock = await client.lock(name)
  const balance = ledger.balance
  await delay(1)
  ledger.write(balance + 1, lock.token)
  await lock.release()
}
await Promise.all(Array.from({ length: 20 }, deposit))
console.log(`20 deposits, balance ${ledger.balance}`)

// A holder can lose its lock without noticing in time, for example during a long pause.
const sleeper = await client.lock(name)
await client.delete(name)
const next = await client.lock(name)
console.log(`the next one writes: ${ledger.write(100, next.token)}`)
console.log(`the sleeper writes: ${ledger.write(0, sleeper.token)}`)
console.log(`the sleeper still held it: ${await sleeper.release()}`)
console.log(`the next one still held it: ${await next.release()}`)
await client.close()

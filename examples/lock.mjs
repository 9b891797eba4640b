/**
 * A lock that several programs share, with an expiry and a fencing token.
 *
 *     node examples/lock.mjs 127.0.0.1:5002
 *
 * The client that adds the item holds the lock until it deletes the item or the item expires, so a
 * crashed program cannot hold it forever. But a paused program does not know that its lock expired.
 * Only the protected resource can handle that: each holder gets a larger token than all earlier
 * holders, and the resource rejects tokens below the largest that it has seen. The token is the
 * item's CAS unique, which grows with every change of the item.
 *
 * Source: Kleppmann, "How to do distributed locking" (2016).
 */
import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { connect, StoreError } from 'raftcached'

/**
 * Waits for the lock.
 * @param {import('raftcached').Client} client
 * @param {string} name
 * @param {number} expiresInS whole seconds; the lock may last up to one second longer
 * @returns its fencing token, and `release`, which says whether it was still held.
 */
async function acquire(client, name, expiresInS) {
  const key = `lock:${name}`
  for (;;) {
    // Use a new ID per attempt: an attempt with an unknown outcome may succeed late, and must not
    // be mistaken for the next one.
    const holder = randomUUID()
    await client.add(key, holder, { expiresInS }).catch(throwDefinite)
    const item = await client.gets(key)
    if (String(item?.value) === holder) {
      const isMine = (/** @type {Buffer | null} */ value) => String(value) === holder
      const release = async () => {
        let wasHeld = false
        await client.update(key, (value) => {
          wasHeld = isMine(value)
          return wasHeld ? null : undefined
        })
        return wasHeld
      }
      return { token: item.casUnique, release }
    }
    for await (const current of client.watch(key)) if (current === null) break
  }
}

/** Ignores an unknown outcome, which the next read resolves, and rethrows all other errors. */
function throwDefinite(error) {
  if (!(error instanceof StoreError) || error.definite) throw error
}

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
const name = `ledger-${randomUUID()}`

// Concurrent deposits lose no updates.
async function deposit() {
  const lock = await acquire(client, name, 30)
  const balance = ledger.balance
  await delay(1)
  ledger.write(balance + 1, lock.token)
  await lock.release()
}
await Promise.all(Array.from({ length: 20 }, deposit))
console.log(`20 deposits, balance ${ledger.balance}`)

// One holder sleeps past its expiry, and still assumes that it has the lock.
const sleeper = await acquire(client, name, 1)
const next = await acquire(client, name, 30)
console.log(`the next one writes: ${ledger.write(100, next.token)}`)
console.log(`the sleeper writes: ${ledger.write(0, sleeper.token)}`)
console.log(`the sleeper still held it: ${await sleeper.release()}`)
console.log(`the next one still held it: ${await next.release()}`)
await client.close()

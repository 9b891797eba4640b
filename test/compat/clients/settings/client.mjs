/** The Node.js clients of settings.test.ts, which describes the protocol. */
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import connectMemcached from 'connect-memcached'
import session from 'express-session'
import Memcached from 'memcached'
import memjs from 'memjs'

/** The package `memcached` never answers a call whose connection has closed. */
const GIVE_UP_MS = 7_000

const [software, port, settings] = process.argv.slice(2)
const address = `127.0.0.1:${port}`
const options = new Function(`return {${settings}}`)()

const CLIENTS = {
  async 'express-session'() {
    const store = new (connectMemcached(session))({ hosts: [address], ...options })
    await promisify(store.set).call(store, 'user', { user: 'alice', cookie: {} })
    return async () => (await promisify(store.get).call(store, 'user')).user
  },
  async 'rate-limiter-flexible'() {
    const client = new Memcached(address, options)
    await promisify(client.set).call(client, 'user', 'alice', 600)
    return () => promisify(client.get).call(client, 'user')
  },
  async memjs() {
    const client = memjs.Client.create(address, options)
    await client.set('user', 'alice', {})
    return async () => String((await client.get('user')).value)
  },
}

const read = await CLIENTS[software]()
console.log('ready')
createInterface({ input: process.stdin }).on('line', async (line) => {
  const user = await Promise.race([read().catch(() => null), delay(GIVE_UP_MS)])
  console.log(line, user === 'alice' ? 'hit' : 'failed')
})

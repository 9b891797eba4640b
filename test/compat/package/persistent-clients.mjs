/** Like persistent-clients.py, with connect-memcached. */
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import connectMemcached from 'connect-memcached'
import session from 'express-session'

const [name, timeout] = [process.argv[2], Number(process.argv[3])]
const Store = connectMemcached(session)
const store = new Store({
  hosts: ['127.0.0.1:11211'],
  prefix: 'memc.sess.key.',
  timeout,
  idle: timeout,
})
const [get, set] = [store.get, store.set].map((method) => promisify(method.bind(store)))
const result = { errors: [], sessions: 0 }
const report = (error) => result.errors.push(`${(Date.now() / 1000).toFixed(3)} ${name}: ${error}`)
// The library's calls return a SERVER_ERROR as a successful set, or as a miss.
store.client.on('issue', ({ messages }) => report(messages.at(-1)))

process.stdin.resume()
process.stdout.write('ready\n')
try {
  while (!process.stdin.readableEnded) {
    await set(`${name}express${result.sessions++}`, { cookie: { maxAge: 3_600_000 } })
    const older = `${name}express${(result.sessions - 1) >> 1}`
    if (!(await get(older))) throw new Error(`a miss of ${older}, after ${result.sessions} sets`)
    await sleep(10)
  }
} catch (error) {
  report(error)
}
process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit())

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

process.stdin.resume()
process.stdout.write('ready\n')
try {
  while (!process.stdin.readableEnded) {
    await set(`${name}express${result.sessions++}`, { cookie: { maxAge: 3_600_000 } })
    if (!(await get(`${name}express${(result.sessions - 1) >> 1}`))) throw new Error('a miss')
    await sleep(10)
  }
} catch (error) {
  result.errors.push(String(error))
}
process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit())

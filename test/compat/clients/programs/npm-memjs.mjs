/** The npm package memjs, which speaks the binary protocol. It has no cas and no multi-get. */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { Client } from 'memjs'
import { address, done, failover, prefix, untilGone } from './failover.mjs'

const TIMEOUT_MS = 5_000

// By default it retries after half a second, which would apply an increment twice.
const client = Client.create(address, { timeout: 10, logger: { log() {} } })

/** A call in flight when its connection closes would never settle. */
const inTime = (call) =>
  Promise.race([call, delay(TIMEOUT_MS).then(() => assert.fail('no answer'))])
const key = (name) => prefix + name
const get = async (name) => (await client.get(name)).value?.toString()

const values = {
  string: 'a value with \r\n in it',
  unicode: 'Grüße, 世界 🌍',
  empty: '',
  large: 'x'.repeat(900_000),
  'Schlüssel-世界': 'a unicode key',
}
for (const [name, value] of Object.entries(values)) {
  assert.equal(await client.set(key(name), value), true)
  assert.equal(await get(key(name)), value)
}
const binary = Buffer.from(Array.from({ length: 256 }, (_, at) => at))
await client.set(key('binary'), binary)
assert.deepEqual((await client.get(key('binary'))).value, binary)
assert.deepEqual(await client.get(key('missing')), { value: null, flags: null })
const many = Array.from({ length: 200 }, (_, at) => key(`many${at}`))
await Promise.all(many.map((name) => client.set(name, name)))
assert.deepEqual(await Promise.all(many.map(get)), many)

assert.equal(await client.add(key('a'), 'middle'), true)
assert.equal(await client.add(key('a'), 'x'), false)
assert.equal(await client.replace(key('a'), 'MIDDLE'), true)
assert.equal(await client.replace(key('missing'), 'x'), false)
assert.equal(await client.append(key('a'), ' end'), true)
assert.equal(await get(key('a')), 'MIDDLE end')
await assert.rejects(client.append(key('missing'), 'x'), /MemJS APPEND/)

await client.set(key('count'), '10')
assert.deepEqual(await client.increment(key('count'), 5), { success: true, value: 15 })
assert.deepEqual(await client.decrement(key('count'), 20, {}), { success: true, value: 0 })
assert.deepEqual(await client.increment(key('created'), 1, { initial: 7 }), {
  success: true,
  value: 7,
})
await assert.rejects(client.increment(key('a'), 1), /MemJS INCREMENT/)

assert.equal(await client.delete(key('a')), true)
assert.equal(await client.delete(key('a')), false)

await client.set(key('short'), 'x', { expires: 1 })
await client.set(key('touched'), 'x')
assert.equal(await client.touch(key('touched'), 1), true)
assert.equal(await client.touch(key('missing'), 1), false)
await untilGone(() => get(key('short')))
await untilGone(() => get(key('touched')))

await assert.rejects(client.set(key('huge'), 'x'.repeat(1_100_000)), /MemJS SET/)
assert.equal(await get(key('string')), values.string)

const stats = await new Promise((resolve, reject) => {
  client.stats((error, _server, stats) => (error ? reject(error) : resolve(stats)))
})
assert.match(stats.version, /^\d+\.\d+\.\d+$/)

await failover({
  set: (name, value) => inTime(client.set(name, String(value))),
  increment: (name) => inTime(client.increment(name, 1)),
  read: async (names) =>
    Object.fromEntries(await Promise.all(names.map(async (name) => [name, await get(name)]))),
})

assert.deepEqual(await client.flush(), { [address]: true })
assert.equal(await get(key('string')), undefined)
await client.set(key('string'), 'again')
assert.equal(await get(key('string')), 'again')
client.close()
done()

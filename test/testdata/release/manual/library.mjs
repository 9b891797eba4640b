// node library.mjs CHECKOUT LOAD_BALANCER: every call of the library, on an empty store.
import { createRequire } from 'node:module'

const { resolve } = createRequire(`${process.argv[2]}/package.json`)
const { connect, StoreError } = await import(resolve('raftcached'))
const client = await connect(process.argv[3], { timeoutMs: 8_000 })
const say = (name, value) =>
  console.log(
    name,
    value instanceof Buffer
      ? `"${value}"`
      : value instanceof Map
        ? JSON.stringify(
            [...value].map(([k, v]) => [k, v.value ? String(v.value) : String(v)]).sort(),
          )
        : typeof value === 'bigint'
          ? `${value}n`
          : value,
  )
say('get missing', await client.get('none'))
say('set', await client.set('a', 'one', { flags: 7, expiresInS: 3_600 }))
say('get', await client.get('a'))
say('get many', await client.get(['a', 'none', 'a']))
const item = await client.gets('a')
say('gets', `${item.value} ${item.flags} ${typeof item.casUnique}`)
say('gets many', await client.gets(['a']))
say('local', await client.get('a', { read: 'local' }))
say('add', await client.add('a', 'x'))
say('replace', await client.replace('b', 'x'))
say('append', await client.append('a', '+'))
say('prepend', await client.prepend('a', Buffer.from('-')))
say('get', await client.get('a'))
say('cas', await client.cas('a', 'two', item.casUnique))
say('cas', await client.cas('a', 'two', (await client.gets('a')).casUnique))
say('cas', await client.cas('none', 'two', 1n))
say('incr', await client.incr('none'))
await client.put('n', '41')
say('incr', await client.incr('n'))
say('incr by', await client.incr('n', 10n))
say('decr', await client.decr('n', 100))
say('touch', await client.touch('n', 100))
say('touch', await client.touch('none', 100))
say('update', await client.update('list', (value) => `${value ?? ''}milk,`))
say('update', await client.update('list', () => undefined))
say('update', await client.update('list', () => null))
say('delete', await client.delete('a'))
say('delete', await client.delete('a'))
say('stats', (await client.stats()).has('curr_items'))
say('stats', (await client.stats('settings')).get('read_mode'))
for (const wrong of [
  () => client.set('a b', 'x'),
  () => client.get('k'.repeat(251)),
  () => client.set('big', Buffer.alloc(1_048_577)),
]) {
  const error = await wrong().catch((reason) => reason)
  say('error', `${error instanceof StoreError} ${error.code} ${error.definite}`)
}
const controller = new AbortController()
controller.abort()
say(
  'aborted',
  (await client.get('n', { signal: controller.signal }).catch((reason) => reason)) instanceof Error,
)

say('incr initial', await client.incr('p/n', 1, { initial: 5, expiresInS: 600 }))
say('incr', await client.incr('p/n', 1, { initial: 5 }))
say('ttl', Math.ceil((await client.ttl('p/n')) / 100))
say('ttl of a missing key', await client.ttl('p/none'))
await client.set('p/a', 'one')
say('ttl without expiry', await client.ttl('p/a'))
say('getAndTouch', await client.getAndTouch('p/a', 900))
say('update', await client.update('p/a', async (old) => `${old}+two`))
const { casUnique } = await client.gets('p/a')
say('delete, changed', await client.delete('p/a', { casUnique: casUnique + 1n }))
const keys = []
for await (const key of client.keys({ prefix: 'p/' })) keys.push(key)
say('keys', keys.sort().join())

const one = client.watch('p/a')[Symbol.asyncIterator]()
say('watch', (await one.next()).value.value)
say('delete', await client.delete('p/a', { casUnique }))
say('watch', (await one.next()).value)
await one.return()
for await (const event of client.watch({ prefix: 'p/' })) {
  console.log('watch prefix', event.type, event.key, event.item && String(event.item.value))
  if (event.type === 'synced') await client.delete('p/n')
  if (event.type === 'delete') break
}

const first = await client.lock('lock:p', { expiresInS: 30 })
say(
  'lock, held',
  await client.lock('lock:p', { timeoutMs: 0 }).catch((error) => `${error.name} ${error.code}`),
)
say('release', await first.release())
const second = await client.lock('lock:p')
say('token rises', second.token > first.token)
await client.delete('lock:p')
await new Promise((done) =>
  second.signal.aborted ? done() : second.signal.addEventListener('abort', done),
)
say('release, lost', await second.release())

say('flush', await client.flushAll())
say('get', await client.get('n'))
await client.finalize()

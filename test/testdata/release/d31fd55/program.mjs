// Library calls that are new in the release d31fd55. Usage: node program.mjs CHECKOUT LOAD_BALANCER; the output stays equal to program.txt.
const { connect } = await import(`${process.argv[2]}/dist/src/client/client.js`)
const client = await connect(process.argv[3])
const say = (name, value) => console.log(name, value instanceof Uint8Array ? String(value) : value)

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
await client.close()

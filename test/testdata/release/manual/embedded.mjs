// node embedded.mjs CHECKOUT: the embedded server, and cache mode in the library.
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'

const { resolve } = createRequire(`${process.argv[2]}/package.json`)
const { connect } = await import(resolve('raftcached'))
const { serve } = await import(resolve('raftcached/server'))
const keys = async (client) => {
  const found = []
  for await (const key of client.keys({ prefix: '' })) found.push(key)
  return JSON.stringify(found.sort())
}

const data = mkdtempSync(`${tmpdir()}/release-`)
let server = await serve({ data, memoryLimit: 8 << 20, keep: ['session:'], cacheMode: true })
console.log('address', server.address === `${server.host}:${server.port}`, server.host)
let client = await connect({ servers: [server.address] })
for (const key of ['session:a', 'session:\udcff', 'page:a']) await client.set(key, 'v')
console.log('stored', await keys(client))
await client.flushAll()
console.log('after a flush', await keys(client))
console.log('ambiguous', await client.delete('session:a', 5n).catch((error) => error.code))
await client.close()
await server.close()

server = await serve({ data })
client = await connect({ servers: [server.address] })
console.log('after a restart', await keys(client))
await client.flushAll({ all: true })
console.log('after a flush of all', await keys(client))
await client.close()
await server.close()
rmSync(data, { recursive: true })

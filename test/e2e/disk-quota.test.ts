/**
 * Servers whose writes fail although the file system reports free space, as with a quota. Each server
 * has a small file system of its own, so the test needs root.
 */
import { mkdirSync, rmSync, statfsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { LOOPBACK, type Place, type ServerProcess, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { makeDirectory } from '../support/processes.ts'
import { TextClient } from '../support/text-client.ts'
import { canMount, mount, unmountAll } from '../support/tmpfs.ts'

const MIB = 2 ** 20
const VALUE = 'x'.repeat(64 * 1024)
/** What a server gives up where a write finds no space; and so much is free before that. */
const RESERVE_BYTES = 8 * MIB
const LEFT_BYTES = MIB
const OUT = 'SERVER_ERROR out of disk space'

/** As where there is a quota: what the disk says is that of all others as well. */
const SAYS_MUCH = `
const fs = require('node:fs/promises')
const { syncBuiltinESMExports } = require('node:module')
const ask = fs.statfs
fs.statfs = async (path) => {
  return Object.assign(await ask(path), { blocks: 2 ** 30, bavail: 2 ** 30 })
}
syncBuiltinESMExports()
`

const directory = makeDirectory()
let cluster: TestCluster | undefined

afterAll(async () => {
  await cluster?.killAll()
  unmountAll()
  await cluster?.stop()
  rmSync(directory, { recursive: true, force: true })
})

const isAble = process.platform === 'linux' && canMount()
if (!isAble) console.log('skipped: disks that are full unsaid; they need root, to mount small ones')

test.skipIf(!isAble)(
  'a full disk that reports free space: writes are refused until space is freed, and no server dies',
  { timeout: 90_000 },
  async () => {
    writeFileSync(join(directory, 'statfs.cjs'), SAYS_MUCH)
    const place: Place = { ...LOOPBACK, nodeFlags: ['--require', join(directory, 'statfs.cjs')] }
    cluster = await TestCluster.launch({ balancer: place, servers: [] })
    for (let count = 0; count < 3; count++) {
      const server = await cluster.addServer(place)
      mkdirSync(server.directory)
      mount(server.directory, 32 * MIB)
      cluster.startServer(server)
    }
    const { servers } = cluster
    await cluster.ready()
    for (const server of servers) {
      const reserve = join(server.directory, 'reserve')
      await eventually('a reserve', () => statSync(reserve).size === RESERVE_BYTES)
      const { bavail, bsize } = statfsSync(server.directory)
      writeFileSync(join(server.directory, 'elsewhere'), Buffer.alloc(bavail * bsize - LEFT_BYTES))
    }

    const stored: string[] = []
    const write = async (server: ServerProcess): Promise<string> => {
      const client = await TextClient.open(server.cport)
      const key = `k${stored.length}`
      const reply = await client.set(key, VALUE)
      if (reply === 'STORED') stored.push(key)
      client.close()
      return reply
    }
    const [first] = servers as [ServerProcess]
    const replies = new Set<string>()
    await eventually('a refusal', async () => {
      const reply = await write(first)
      replies.add(reply)
      return reply === OUT
    })
    expect([...replies].filter((reply) => reply !== 'STORED' && reply !== OUT)).toEqual([])
    for (const server of servers) {
      const client = await TextClient.open(server.cport)
      const found = await client.get(stored)
      client.close()
      expect(found.size).toBe(stored.length)
    }
    for (const server of servers) expect(server.process?.exitCode).toBeNull()
    expect(cluster.log).toMatch(/the disk is full.*, regardless of reported free space/)

    for (const server of servers) mount(server.directory, 256 * MIB)
    await eventually('writes again', async () => (await write(first)) === 'STORED', 30_000)
    for (const server of servers) expect(server.process?.exitCode).toBeNull()
  },
)

/**
 * Real processes that know each other by names, while name servers do not answer: each question
 * takes one of the threads that write and sync files, as `getaddrinfo` does.
 */
import { execFileSync } from 'node:child_process'
import { closeSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterEach, expect, test } from 'vitest'
import { type Place, type ServerProcess, TestCluster } from '../support/cluster.ts'
import { makeDirectory } from '../support/processes.ts'
import { TextClient } from '../support/text-client.ts'

/** Longer than an address is taken for the newest. */
const SILENT_MS = 6_000

/** Names of the test are on loopback. While `silent` is there, questions wait for a writer of `queue`. */
const NAME_SERVERS = `
const dns = require('node:dns')
const fs = require('node:fs')
const { join } = require('node:path')
const { syncBuiltinESMExports } = require('node:module')
const ask = dns.lookup
const queue = join(__dirname, 'queue')
dns.lookup = (host, options, callback) => {
  if (!host.endsWith('.names.test')) return ask(host, options, callback)
  const done = callback ?? options
  const answer = () =>
    options.all ? done(null, [{ address: '127.0.0.1', family: 4 }]) : done(null, '127.0.0.1', 4)
  if (!fs.existsSync(join(__dirname, 'silent'))) return setImmediate(answer)
  fs.open(queue, 'r', (error, fd) => {
    if (fd !== undefined) fs.closeSync(fd)
    done(Object.assign(new Error('getaddrinfo EAI_AGAIN'), { code: 'EAI_AGAIN' }))
  })
}
syncBuiltinESMExports()
`

let cluster: TestCluster | undefined
let directory = ''

afterEach(async () => {
  await cluster?.stop()
  rmSync(directory, { recursive: true, force: true })
})

/** One write and one read by way of each server. */
async function use(servers: readonly ServerProcess[], value: string): Promise<string[]> {
  return Promise.all(
    servers.map(async ({ cport }) => {
      const client = await TextClient.connect(cport)
      if (!client) return 'nobody listens'
      const stored = await client.set(`key-${cport}`, value)
      const found = await client.get([`key-${cport}`])
      client.close()
      return `${stored} ${found.get(`key-${cport}`)}`
    }),
  )
}

test.skipIf(process.platform === 'win32')(
  'while DNS lookups fail, servers keep using the addresses that they know',
  { timeout: 60_000 },
  async () => {
    directory = makeDirectory()
    const preload = join(directory, 'names.cjs')
    writeFileSync(preload, NAME_SERVERS)
    execFileSync('mkfifo', [join(directory, 'queue')])
    const place: Place = {
      cip: '127.0.0.1',
      sip: '127.0.0.1',
      command: [],
      nodeFlags: ['--require', preload],
    }
    cluster = await TestCluster.launch({ balancer: place, servers: [] })
    for (let at = 1; at <= 3; at++) {
      const server = await cluster.addServer(place)
      cluster.startServer(server, '--advertise-sip', `s${at}.names.test`)
    }
    const { servers } = cluster
    await cluster.ready()
    const { leader } = await cluster.status()

    writeFileSync(join(directory, 'silent'), '')
    const untilMs = Date.now() + SILENT_MS
    for (let round = 0; Date.now() < untilMs; round++) {
      expect(await use(servers, `v${round}`)).toEqual(servers.map(() => `STORED v${round}`))
      await delay(250)
    }
    expect((await cluster.status()).leader).toBe(leader)

    rmSync(join(directory, 'silent'))
    closeSync(openSync(join(directory, 'queue'), 'r+')) // all who wait are answered
    expect(await use(servers, 'after')).toEqual(servers.map(() => 'STORED after'))
  },
)

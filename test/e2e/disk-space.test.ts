/**
 * Real processes whose disks run full: each server's directory is a small file
 * system of its own, which something else fills. Needs root, to mount them.
 */
import { cpSync, mkdirSync, rmSync, statfsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { reserveFileBytes } from '../../src/server/limits/capacity-rules.ts'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { TextClient } from '../support/text-client.ts'
import { canMount, mount, unmountAll } from '../support/tmpfs.ts'

const MIB = 2 ** 20
const DISK_BYTES = 64 * MIB
const RESERVE_BYTES = 16 * MIB
const RESERVE_FILE_BYTES = reserveFileBytes(RESERVE_BYTES)
const OUT = 'SERVER_ERROR out of disk space'

const isAble = process.platform === 'linux' && canMount()
if (!isAble) console.log('skipped: full disks; they need root, to mount small ones')

let cluster: TestCluster
/** What was acknowledged. */
const stored = new Map<string, string>()

beforeAll(async () => {
  if (!isAble) return
  cluster = await TestCluster.start(3, '--disk-reserve', `${RESERVE_BYTES}`)
  for (const server of cluster.servers) {
    await cluster.killServer(server, 'SIGTERM')
    const aside = `${server.directory}.aside`
    cpSync(server.directory, aside, { recursive: true })
    mount(server.directory, DISK_BYTES)
    cpSync(aside, server.directory, { recursive: true })
    cluster.startServer(server)
    await cluster.ready()
  }
}, 60_000)

afterAll(async () => {
  await cluster?.killAll()
  unmountAll()
  await cluster?.stop()
}, 60_000)

const ballastOf = (server: ServerProcess) => join(server.directory, 'elsewhere')
let ballastCount = 0

/** Something else takes all but so much of its disk. */
function fill(server: ServerProcess, leftBytes: number): void {
  const directory = ballastOf(server)
  mkdirSync(directory, { recursive: true })
  const { bavail, bsize } = statfsSync(server.directory)
  const bytes = Math.max(0, bavail * bsize - leftBytes)
  try {
    writeFileSync(join(directory, `${ballastCount++}`), Buffer.alloc(bytes))
  } catch (error) {
    // The server has written something meanwhile: then it is full to the last byte as well.
    if (leftBytes > 0 || (error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
  }
}

function free(server: ServerProcess): void {
  rmSync(ballastOf(server), { recursive: true, force: true })
}

afterEach(() => {
  for (const server of cluster?.servers ?? []) free(server)
})

let written = 0

/** Writes once, by way of this server. */
async function write(server: ServerProcess, rest = ''): Promise<string> {
  const client = await TextClient.open(server.cport)
  const key = `k${written++}`
  const value = `v-${key}${rest}`
  const reply = await client.set(key, value)
  if (reply === 'STORED') stored.set(key, value)
  client.close()
  return reply
}

/** Everything that was acknowledged is read, on every one of these, and none has died. */
async function expectAllThere(servers: readonly ServerProcess[] = cluster.servers): Promise<void> {
  for (const server of servers) {
    const client = await TextClient.open(server.cport)
    const found = await client.get([...stored.keys()])
    expect([...stored].filter(([key, value]) => found.get(key) !== value)).toEqual([])
    client.close()
    expect(server.process?.exitCode).toBeNull()
  }
}

const noteOf = async (server: ServerProcess) =>
  (await cluster.status()).members.find(({ cport }) => cport === server.cport)?.note ?? ''

const writesEverywhere = () =>
  eventually('writes everywhere', async () => {
    for (const server of cluster.servers) if ((await write(server)) !== 'STORED') return false
    return true
  })

test.skipIf(!isAble)(
  'a leader whose disk is nearly full transfers leadership',
  { timeout: 60_000 },
  async () => {
    await writesEverywhere()
    const leader = await cluster.leader()
    fill(leader, RESERVE_BYTES / 4)
    await eventually('another leader', async () => (await cluster.leader()) !== leader)
    await writesEverywhere()
    await expectAllThere(cluster.servers.filter((server) => server !== leader))
    expect(leader.process?.exitCode).toBeNull()
    await eventually('a note', async () =>
      /^out of disk space: \d+ \w+ free, /.test(await noteOf(leader)),
    )

    // A follower now, it falls behind, has the leader serve its reads, and catches up given room.
    const value = 'x'.repeat(RESERVE_BYTES / 64)
    await eventually('a write that it does not apply', async () => {
      const isStored = (await write(leader, value)) === 'STORED'
      await expectAllThere([leader])
      const client = await TextClient.open(leader.cport)
      const local = await client.request(`get-local k${written - 1}\r\n`)
      client.close()
      return isStored && local === 'END'
    })
    free(leader)
    await eventually('no note', async () => (await noteOf(leader)) === '')
    await cluster.ready()
    await expectAllThere()
  },
)

test.skipIf(!isAble)(
  'with all disks full, reads succeed and writes are refused until space is freed',
  {
    timeout: 60_000,
  },
  async () => {
    await writesEverywhere()
    // A server writes this file some seconds after it starts, and needs its space on a full disk.
    for (const { directory } of cluster.servers) {
      const isWritten = () => statSync(join(directory, 'reserve')).size === RESERVE_FILE_BYTES
      await eventually('a reserve file', isWritten)
    }
    for (const server of cluster.servers) fill(server, RESERVE_BYTES / 2)
    for (const server of cluster.servers) {
      await eventually('a refusal', async () => (await write(server)) === OUT)
    }
    // Now to the last byte.
    for (const server of cluster.servers) fill(server, 0)
    for (let round = 0; round < 15; round++) {
      for (const server of cluster.servers) expect(await write(server)).toBe(OUT)
      await expectAllThere()
      await delay(200)
    }
    for (const server of cluster.servers) free(server)
    await writesEverywhere()
    await expectAllThere()
  },
)

test.skipIf(!isAble)(
  'clients cannot fill the disks past the reserve',
  { timeout: 60_000 },
  async () => {
    const server = cluster.servers[0]
    if (!server) throw new Error('unreachable')
    for (const each of cluster.servers) fill(each, 2 * RESERVE_BYTES)
    const client = await TextClient.open(server.cport)
    const value = 'x'.repeat(100_000)
    await eventually('a refusal', async () => {
      const key = `large${written++}`
      const reply = await client.set(key, value)
      if (reply === 'STORED') stored.set(key, value)
      else expect(reply).toBe(OUT)
      return reply === OUT
    })
    client.close()
    for (const each of cluster.servers) {
      const { bavail, bsize } = statfsSync(each.directory)
      expect(bavail * bsize).toBeGreaterThan(RESERVE_BYTES / 2)
      free(each)
    }
    await writesEverywhere()
    await expectAllThere()
  },
)

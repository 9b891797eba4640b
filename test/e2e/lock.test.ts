/** Locks with real processes. Two leaders are killed; with LONG=1, ten. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Client, connect } from '../../src/client/client.ts'
import { TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { ROOT } from '../support/root.ts'
import { tryCli } from '../support/run-cli.ts'

const KILLS = process.env.LONG ? 10 : 2

/** Reads and writes in two steps, so that only the lock prevents lost increments. */
const COUNTER = `
import { connect } from ${JSON.stringify(join(ROOT, 'dist/src/client/client.js'))}
const client = await connect(process.argv[1], { timeoutMs: 30_000 })
let count = 0
let isStopped = false
process.stdin.on('end', () => (isStopped = true)).resume()
while (!isStopped) {
  const lock = await client.lock('counter-lock', { expiresInS: 60 })
  await client.set('counter', String(Number(await client.get('counter')) + 1))
  count++
  if (!(await lock.release())) throw new Error('the lock was lost')
  await new Promise((resolve) => setTimeout(resolve, 20))
}
await client.close()
console.log(count)`

let cluster: TestCluster
let client: Client
let address: string

beforeAll(async () => {
  cluster = await TestCluster.start()
  address = `127.0.0.1:${cluster.lbcport}`
  client = await connect(address)
})

afterAll(async () => {
  await client.close()
  await cluster.stop()
})

const underLock = (name: string, flags: string[], ...command: string[]) =>
  tryCli('client', ['lock', name, '--lb', address, ...flags, '--', ...command])

test('raftcached client lock passes the token and the exit status, and gives up after --wait', async () => {
  const held = await client.lock('held')
  const [ran, missing, late] = await Promise.all([
    underLock('a', [], 'sh', '-c', 'echo $RAFTCACHED_LOCK_TOKEN; exit 7'),
    underLock('b', ['--wait', '0'], 'no-such-program'),
    underLock('held', ['--wait', '1'], 'echo', 'ran'),
  ])
  expect([ran.code, BigInt(ran.stdout) > held.token]).toEqual([7, true])
  expect(missing).toMatchObject({ code: 127, stderr: expect.stringContaining('cannot run') })
  expect(late).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining('acquired') })
  expect(await client.get(['a', 'b'])).toEqual(new Map())
})

test('raftcached client lock stops its command when the lock is lost', async () => {
  const running = underLock('lost', [], 'sleep', '50')
  await eventually('the lock is held', () => client.delete('lost'))
  expect(await running).toMatchObject({
    code: 4,
    stderr: expect.stringContaining('stopping sleep'),
  })
})

test(`four programs lose no increment while ${KILLS} leaders are killed`, async () => {
  const programs = [1, 2, 3, 4].map(() =>
    spawn(process.execPath, ['--input-type=module', '-e', COUNTER, address], {
      stdio: ['pipe', 'pipe', 'inherit'],
    }),
  )
  try {
    const outputs = programs.map(async (program) => {
      const [chunks] = await Promise.all([program.stdout.toArray(), once(program, 'exit')])
      return program.exitCode === 0 ? Number(chunks.join('')) : Number.NaN
    })
    const count = async () => Number(await client.get('counter'))
    for (let kill = 0; kill < KILLS; kill++) {
      const before = await count()
      await eventually('the programs count', async () => (await count()) > before + 20)
      const leader = await cluster.leader()
      await cluster.killServer(leader)
      await delay(300)
      cluster.startServer(leader)
      await cluster.ready()
    }
    for (const program of programs) program.stdin.end()
    const counts = await Promise.all(outputs)
    expect(counts.reduce((sum, each) => sum + each)).toBe(await count())
  } finally {
    for (const program of programs) program.kill('SIGKILL')
  }
}, 240_000)

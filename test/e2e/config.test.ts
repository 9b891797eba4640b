/** The settings of a cluster, which every server and its log keep. */
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { withClient } from '../support/items.ts'
import { longTest } from '../support/long.ts'
import { commandPath } from '../support/processes.ts'
import { type Ended, runCli } from '../support/run-cli.ts'

const MIB = 1024 * 1024
const LARGE = 'x'.repeat(3 * MIB)
const TOO_LARGE = 'SERVER_ERROR object too large for cache'

let cluster: TestCluster

beforeAll(async () => {
  cluster = await TestCluster.start(3)
}, 60_000)

afterAll(() => cluster?.stop())

const config = (...args: string[]) => runCli('store', ['config', ...args])
const itemSize = (...args: string[]) => config('item-size', ...args)
const balancer = () => ['--lbport', `${cluster.lbcport}`]

test('the eviction lists are printed only while they are set', { timeout: 60_000 }, async () => {
  const print = async (...args: string[]) => (await config(...args, ...balancer())).stdout
  const { stdout, stderr } = await config('keep', 'a,b', 'é:', ...balancer())
  expect(stdout).toBe('keep: a,b é:\n')
  expect(stderr).toContain('warning: "a,b" is one prefix')
  expect(await print()).toMatch(/^item-size: .*\nreads: .*\nkeep: a,b é:\n$/)
  expect(await print('keep', 'none')).toBe('keep: none\n')
})

test('a raised size limit survives kill -9 of all servers, and lowering it keeps existing items', {
  timeout: 120_000,
}, async () => {
  expect((await itemSize(...balancer())).stdout).toBe(
    'item-size: values may have up to 1048576 bytes\n',
  )
  for (const server of cluster.servers) {
    expect(await withClient(server.cport, (client) => client.set('large', LARGE))).toBe(TOO_LARGE)
  }
  const raised = 'item-size: values may have up to 4194304 bytes\n'
  expect((await itemSize('4m', ...balancer())).stdout).toBe(raised)
  await cluster.ready() // every server has applied it
  const [, follower, another] = await cluster.leaderAndFollowers()
  expect(await withClient(follower.cport, (client) => client.set('large', LARGE))).toBe('STORED')

  await cluster.killAll()
  cluster.startBalancer()
  for (const server of cluster.servers) cluster.startServer(server)
  await cluster.ready()
  const read = async (server: ServerProcess) =>
    (await withClient(server.cport, (client) => client.get(['large']))).get('large') === LARGE
  expect(await read(another)).toBe(true)
  // Asked of a follower, without a load balancer.
  const atServer = ['--server', `127.0.0.1:${another.cport}`]
  expect((await itemSize(...atServer)).stdout).toBe(raised)

  const lowered = 'item-size: values may have up to 1048576 bytes\n'
  expect((await itemSize('1m', ...atServer)).stdout).toBe(lowered)
  await cluster.ready()
  for (const server of cluster.servers) {
    const longer = 'y'.repeat(MIB + 1)
    expect(await withClient(server.cport, (client) => client.set('large', longer))).toBe(TOO_LARGE)
    expect(await read(server)).toBe(true)
    const longest = 'y'.repeat(MIB)
    expect(await withClient(server.cport, (client) => client.set('other', longest))).toBe('STORED')
  }
  expect((await itemSize(...balancer())).stdout).toBe(lowered)
})

/** Runs a command of `store` whose output goes there; a reader that is gone has read nothing. */
function runInto(
  output: 'reader that is gone' | 'full disk',
  ...args: string[]
): Promise<Omit<Ended, 'stdout'>> {
  const shell = `exec "$0" "$@" ${output === 'full disk' ? '>/dev/full' : ''}`
  const child = spawn('sh', ['-c', shell, process.execPath, commandPath('store'), ...args])
  child.stdout.destroy()
  let stderr = ''
  child.stderr.on('data', (chunk) => {
    stderr += chunk
  })
  return new Promise((resolve) => child.once('close', (code) => resolve({ code, stderr })))
}

test.each(['reader that is gone', 'full disk'] as const)(
  'a change succeeds even if its output cannot be written: a %s',
  async (output) => {
    const done = { code: 0, stderr: '' }
    const path = join(cluster.directory, `backup for a ${output}`)
    expect(await runInto(output, 'config', 'item-size', '1m', ...balancer())).toEqual(done)
    expect(await runInto(output, 'backup', path, ...balancer())).toEqual(done)
    expect(await runInto(output, 'restore', path, '--data', `${path}-restored`)).toEqual(done)
    expect([path, `${path}-restored`].map(existsSync)).toEqual([true, true])
  },
)

longTest('a command that only prints fails on a full disk, but not on a closed pipe', async () => {
  for (const args of [
    ['config', ...balancer()],
    ['status', ...balancer()],
    ['completion', 'bash'],
  ]) {
    expect(await runInto('reader that is gone', ...args)).toEqual({ code: 0, stderr: '' })
    expect(await runInto('full disk', ...args)).toEqual({
      code: 1,
      stderr: `raftcached ${args[0]}: standard output can't be written (ENOSPC)\n`,
    })
  }
})

test('invalid sizes, and changes without a leader, are refused with the reason', {
  timeout: 60_000,
}, async () => {
  for (const size of ['1023', '17m', '0', 'large']) {
    await expect(itemSize(size, ...balancer())).rejects.toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/at least 1024 and at most 16777216 bytes|a size is like/),
    })
  }
  const [leader, one, two] = await cluster.leaderAndFollowers()
  await cluster.killServer(leader)
  await cluster.killServer(one)
  const atServer = ['--server', `127.0.0.1:${two.cport}`]
  await expect(itemSize('2m', ...atServer, '--timeout', '1000')).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringContaining('(given up)'),
  })
})

/** The commands for a cluster of several shards, against real processes. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { ShardListing } from '../../bin/store/shards/table.ts'
import type { Overview } from '../../src/admin/overview.ts'
import { type Place, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { runCli } from '../support/run-cli.ts'

const LOOPBACK: Place = { cip: '127.0.0.1', sip: '127.0.0.1', command: [] }

let cluster: TestCluster

beforeAll(async () => {
  const servers = Array.from({ length: 6 }, () => LOOPBACK)
  cluster = await TestCluster.launch({ balancer: LOOPBACK, servers, shards: 2 })
  await cluster.ready(50_000)
}, 60_000)

afterAll(() => cluster?.stop())

async function store(...args: string[]): Promise<string> {
  const at = args.includes('--server') ? [] : ['--lbport', `${cluster.lbcport}`]
  return (await runCli('store', [...args, ...at])).stdout
}

const overview = async (...flags: string[]) =>
  JSON.parse(await store('status', '--json', ...flags)) as Overview

const plan = async (...flags: string[]) =>
  JSON.parse(await store('shards', '--json', ...flags)) as ShardListing

test('a load balancer and a server report the same status for all shards', async () => {
  const [{ cport } = { cport: 0 }] = cluster.servers
  for (const flags of [[], ['--server', `127.0.0.1:${cport}`]]) {
    const { members, shards, problems, whyNoLeader } = await overview('--wait', ...flags)
    expect([problems, whyNoLeader]).toEqual([[], null])
    expect(shards?.map(({ voters, mayFail }) => [voters, mayFail])).toEqual([
      [3, 1],
      [3, 1],
    ])
    expect(members.map(({ shard }) => shard).sort()).toEqual([0, 0, 0, 1, 1, 1])
    const { shards: planned } = await plan(...flags)
    expect(planned.map(({ leader }) => leader)).toEqual(shards?.map(({ leader }) => leader))
    expect(planned.map(({ problem }) => problem)).toEqual([null, null])
  }
  expect(await store('shards')).toMatch(/^cluster [0-9a-f]+: 2 shards\n/)
})

test('too many shards are refused at once, and so is abandoning a live shard', async () => {
  await expect(store('shards', '4', '--timeout', '5000')).rejects.toThrow(/: start \d more\n/)
  const lost = ['--lost', '1', '--data', `${cluster.directory}/anew`, '--force']
  await expect(store('recover', ...lost)).rejects.toThrow(/ of shard 1 is still running: /)
})

test('--put and --get name the leader of the shard that owns the key', async () => {
  const client = (...args: string[]) =>
    runCli('client', [...args, '--lbport', `${cluster.lbcport}`])
  const { members, shards = [] } = await overview()
  const ports = cluster.servers.map(({ cport }) => cport) // these rise
  const leaders = members
    .filter(({ id }) => shards.some(({ leader }) => leader === id))
    .map(({ cport }) => `server${ports.indexOf(cport) + 1}`)
  for (const key of ['key1', 'key2', 'x'.repeat(20)]) {
    const value = 'v'.repeat(1_024)
    const { stdout: stored } = await client('--put', key, '--val', value)
    const server = /^OK, (server\d)\n$/.exec(stored)?.[1]
    expect(leaders).toContain(server)
    expect((await client('--get', key)).stdout).toBe(`${key}, ${value}, ${server}\n`)
  }
  await expect(client('--get', 'none')).rejects.toMatchObject({
    code: 1,
    stdout: '',
    stderr: 'raftcached client: no such key: none\n',
  })
})

test('a setting is changed in all shards, through any server or load balancer', async () => {
  const [{ cport } = { cport: 0 }] = cluster.servers
  const atServer = ['--server', `127.0.0.1:${cport}`]
  const raised = 'item-size: values may have up to 2097152 bytes\n'
  expect(await store('config', 'item-size', '2m', ...atServer)).toBe(raised)
  expect(await store('config', 'item-size')).toBe(raised)
  expect(await store('config', 'reads', 'lease')).toMatch(/^reads: lease, /)
  const { shards } = await overview()
  expect(shards?.map(({ reads }) => reads)).toEqual(['lease', 'lease'])
})

test('eviction beside a kept prefix turns cache mode on in all shards', async () => {
  await store('config', 'keep', 'all')
  expect(await store('config', 'cache-mode')).toBe('cache-mode: off\n')
  await store('config', 'evict', 'all')
  expect(await store('config', 'cache-mode')).toMatch(/^cache-mode: on, /)
})

test('a new server joins the named shard, and the leader of that shard removes it', {
  timeout: 60_000,
}, async () => {
  const { next } = await plan()
  const server = await cluster.addServer()
  const hport = await freePorts(1)
  cluster.startServer(server, '--zone', 'rack-9', '--hport', `${hport}`)
  const joined = await eventually('the new voter', async () => {
    const { members } = await overview()
    return members.find(({ cport, voter }) => cport === server.cport && voter)
  })
  expect(joined).toMatchObject({ shard: next, zone: 'rack-9' })
  const metrics = await (await fetch(`http://127.0.0.1:${hport}/metrics`)).text()
  expect(metrics).toContain(`\nraftcached_shard_info{shard="${next}"} 1\n`)
  expect(await store('remove', joined.id)).toBe(`server ${joined.id} is out of the cluster\n`)
  await eventually('its end', () => server.process?.exitCode === 0)
})

test('a shard without a majority is reported, and the other keeps serving', {
  timeout: 60_000,
}, async () => {
  const { shards } = await plan()
  const ports = shards[1]?.members.slice(0, 2).map(({ cport }) => cport) ?? []
  const victims = cluster.servers.filter(({ cport }) => ports.includes(cport))
  await Promise.all(victims.map((server) => cluster.killServer(server)))
  const { problems, leader } = await eventually('the problem', async () => {
    const told = await overview()
    return told.whyNoLeader?.startsWith('shard 1: 1 of 3 voters answer') && told
  })
  expect(leader).not.toBe(null)
  expect(problems[0]).toMatchObject({ kind: 'noLeader', shard: 1 })
  await expect(store('status', '--check')).rejects.toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/ in 2 shards: in shard 1, reads and writes of its keys fail\n/),
  })
  await expect(store('config', 'reads', 'quorum', '--timeout', '500')).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^raftcached config: shard 1 is pending: /m),
  })
  expect(await store('shards')).toMatch(/\nshard 1: .* no leader\n! no leader: 1 of 3 /)
  for (const server of victims) cluster.startServer(server)
  expect(await store('status', '--wait', '--verbose')).toContain(': 2 shards, each has a leader\n')
  expect(await store('config', 'reads', 'quorum')).toMatch(/^reads: quorum, /)
})

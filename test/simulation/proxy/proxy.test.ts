/** The proxy in front of a simulated cluster. `npm run sim -- --proxy` runs more random seeds. */

import { expect, test } from 'vitest'
import { OPCODE } from '../../../src/protocol/memcached/binary-replies.ts'
import { Operation } from '../../../src/proxy/operation.ts'
import { Pipeline } from '../../../src/proxy/pipeline.ts'
import type { ProxyOptions } from '../../../src/proxy/proxy.ts'
import { asLoggedRead } from '../../../src/proxy/text-operations.ts'
import { Upstream } from '../../../src/proxy/upstream.ts'
import { accountsOf, usersOf } from '../../support/auth/users.ts'
import { longTest } from '../../support/long.ts'
import { longWord, replyPackets, requestPacket, word } from '../../support/protocol/packets.ts'
import { StreamingClient } from '../harness/clients/streaming-client.ts'
import {
  BALANCER_CLIENT_PORT,
  type Process,
  type ServerProcess,
} from '../harness/clusters/processes.ts'
import { ProxyProcess } from '../harness/clusters/proxy-process.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { chosenSeeds, within } from '../harness/clusters/with-library.ts'
import { Scenario, set } from '../harness/clusters/with-proxy.ts'
import { Host } from '../harness/environment/host.ts'
import { inPreset } from '../harness/plans/presets.ts'
import { cleanResult } from '../harness/runs/clean-results.ts'

async function start(
  shards: number,
  options: Partial<ProxyOptions> = {},
  prepare?: (cluster: SmallCluster) => void,
) {
  const scenario = await new Scenario(new SmallCluster(prepare, {}, 1, shards), options).ready()
  const connect = (to?: Process) => Object.assign(scenario.connect(to), { replyMsMax: 20_000 })
  return { ...scenario, connect }
}

/** The half of a proxy that talks to the cluster. @param hosts Its load balancers. */
function upstreamOf({ world, network }: SmallCluster, ...hosts: string[]): Upstream {
  const io = new Host(world, network, 'upstream').boot()
  const logger = { debug() {}, info() {}, warn() {}, error() {} }
  const balancers = hosts.map((host) => ({ host, port: BALANCER_CLIENT_PORT }))
  const upstream = new Upstream({ io, logger, balancers, servers: [], requestTimeoutMs: 5_000 })
  upstream.start()
  return upstream
}

const MANY_KEYS = Array.from({ length: 3_000 }, (_, at) => `key-${at % 40}`)
const LONG_VALUE = 'VALUE a 0 1\r\nEND\r\n'.repeat(5_000)

const TEXT = [
  'flush_all\r\n',
  ...MANY_KEYS.slice(0, 30).map((key) => set(key, key)),
  `${set('long', LONG_VALUE)}get long\r\nmg long v\r\nget ${MANY_KEYS.join(' ')}\r\n`,
  `${set('huge', 'x'.repeat(1_100_000))}get-local none\r\nget huge\r\n`,
  `${set('noreply', '1')}delete noreply\r\nget noreply\r\n`,
  'set n 5 0 1 noreply\r\n7\r\nincr n 3\r\ndecr n 1 noreply\r\nincr long 1\r\ntouch n 100\r\n',
  'gat 200 n\r\ngat 200 key-1 none key-2 n\r\ngat -1 key-3\r\nget key-3\r\n',
  'ms m 2 q T100 Pproxy\r\nhi\r\nms m 2 ME k O1\r\nho\r\nmg m v f s\r\nmg none v q\r\nmg none k\r\n',
  'md m I q\r\nmg m v\r\nmg m v\r\nmg new N30 v\r\nmg new N30 v\r\nmg m T0 t\r\nmd none q\r\n',
  'ma count N0 J5 v\r\nma count q v\r\nma count MD D2 v\r\nms YSBi 1 b k\r\nx\r\nmg YSBi b k v\r\n',
  'ms ED 1 k\r\nx\r\nms ED 1 ME k\r\ny\r\nmg none OED\r\n', // as long as STORED, and with its ending
  'me none\r\nbogus\r\nget\r\nset a\r\nversion\r\nverbosity 1 noreply\r\nverbosity 1\r\nmn\r\n',
].join('')
const LISTINGS = 'stats sizes\r\nstats bogus\r\nlru_crawler mgdump all\r\nshutdown\r\nquit\r\n'

const packet = (opcode: number, key = '', extras = '', value = '') =>
  requestPacket(opcode, { key, extras, value, opaque: opcode })
const NO_FLAGS = word(0) + word(0)
const BINARY = [
  packet(OPCODE.flush),
  ...['b', 'with space'].flatMap((key) => [
    packet(OPCODE.getKey, key),
    packet(OPCODE.replace, key, NO_FLAGS, 'no'),
    packet(OPCODE.add, key, word(7) + word(0xffff_ffff), 'yes'),
    packet(OPCODE.add, key, NO_FLAGS, 'no'),
    packet(OPCODE.append, key, '', LONG_VALUE),
    packet(OPCODE.getKey, key),
    packet(OPCODE.touch, key, word(100)),
    packet(OPCODE.getAndTouch, key, word(200)),
    requestPacket(OPCODE.set, { key, extras: NO_FLAGS, value: 'no', cas: 1 }),
    packet(OPCODE.increment, key, longWord(1) + longWord(0) + word(0)),
    packet(OPCODE.delete, key),
    packet(OPCODE.delete, key),
    packet(OPCODE.decrement, key, longWord(1) + longWord(9) + word(0xffff_ffff)),
    packet(OPCODE.decrement, key, longWord(1) + longWord(9) + word(0)),
    packet(OPCODE.increment, key, longWord(2n ** 63n) + longWord(0) + word(0)),
    packet(0x11, key, NO_FLAGS, ''),
    packet(0x09, key),
  ]),
  packet(0x09, 'none'),
  packet(OPCODE.get, ' '.repeat(200)),
  packet(OPCODE.set, 'huge', NO_FLAGS, 'x'.repeat(1_100_000)),
  packet(OPCODE.stat, 'sizes'),
  packet(OPCODE.stat, 'a\nflush_all'),
  packet(OPCODE.quit),
].join('')

test('replies in all three protocols are those of a server', async () => {
  const { cluster, process, connect } = await start(2)
  const server = cluster.servers[0] as ServerProcess
  const textFrom = async (to: Process) => {
    const client = connect(to)
    const replies = await client.ask(TEXT, 'MN\r\n')
    await cluster.pass(500) // a listing is a local read, so followers must have applied the writes
    return replies + (await client.ask(LISTINGS, null))
  }
  const text = await textFrom(server)
  expect(text).toMatch(/shutdown not enabled\r\n$/)
  expect((await textFrom(process)).split('\r\n')).toEqual(text.split('\r\n'))
  const packetsFrom = async (to: Process) =>
    replyPackets(await connect(to).ask(BINARY, null)).map(({ cas, ...rest }) => {
      return { ...rest, hasCas: Number(cas) > 0 }
    })
  const packets = await packetsFrom(server)
  expect(packets).toHaveLength(39)
  expect(await packetsFrom(process)).toEqual(packets)
  const config = 'CONFIG cluster 0 19\r\n1\nproxy|proxy|7001\n\r\nEND\r\n'
  expect(await connect().ask('config get cluster\n', 'END\r\n')).toBe(config)
  // All clients share two links to each leader, one to each follower, and the first probe's links.
  expect(process.proxy?.upstreamCount).toBeLessThanOrEqual(2 * (2 + 2) + 2)
  expect(process.proxy?.metrics.unknownCount).toBe(0)
})

test('clients log in with their own credentials, also once the load balancer is gone', async () => {
  const accounts = ['users 2', 'viewer read * two', 'app write app/* one']
  const users = usersOf(...accounts)
  const { cluster, connect } = await start(1, {}, ({ servers }) => {
    for (const server of servers) server.overrides = { users }
  })
  const [app, viewer] = [connect(), connect()]
  expect(await app.ask('get app/a\r\n')).toBe('CLIENT_ERROR unauthenticated\r\n')
  expect(await app.ask(set('auth', 'app one'))).toBe('STORED\r\n')
  expect(await viewer.ask(set('auth', 'app two'))).toBe('CLIENT_ERROR authentication failure\r\n')
  cluster.balancer.retire()
  cluster.leader?.kill(60_000)
  expect(await viewer.ask(set('auth', 'viewer two'))).toBe('STORED\r\n')
  expect(await app.ask(set('app/a', '1'))).toBe('STORED\r\n')
  expect(await app.ask(set('other', '1'))).toMatch(/^CLIENT_ERROR access denied/)
  expect(await viewer.ask(set('app/a', '2'))).toMatch(/^CLIENT_ERROR access denied/)
  expect(await viewer.ask('mg app/a v\r\n')).toBe('VA 1\r\n1\r\n')
  const login = packet(OPCODE.authenticate, 'PLAIN', '', '\0viewer\0two')
  const requests = [login, packet(OPCODE.delete, 'app/a'), packet(OPCODE.quit)]
  const replies = replyPackets(await connect().ask(requests.join(''), null))
  expect(replies.map(({ status }) => status)).toEqual([0, 0x24, 0])

  users.replace(accountsOf(...accounts.slice(0, 2)))
  await cluster.pass(2_000)
  expect([await app.ask('get app/a\r\n'), app.isClosed]).toEqual(['', true])
  expect(await connect().ask(set('auth', 'app one'))).toMatch(/authentication failure/)
  expect(await viewer.ask('mg app/a v\r\n')).toBe('VA 1\r\n1\r\n')
})

test('without a quorum requests fail in time, and the connection stays usable', async () => {
  const { cluster, process, connect } = await start(1)
  const client = connect()
  expect(await client.ask(set('n', '1'))).toBe('STORED\r\n')
  for (const server of cluster.servers.slice(1)) server.kill(12_000)
  await cluster.pass(4_000)
  const startMs = cluster.world.nowMs
  const replies = await client.ask('incr n 1\r\nincr n 1\r\nget n\r\nmn\r\n', 'MN\r\n')
  expect(replies).toMatch(/^(SERVER_ERROR not stored.*\r\n){2}SERVER_ERROR no leader confirmed/)
  expect(cluster.world.nowMs - startMs).toBeLessThan(5_100)
  expect(process.proxy?.whyNotReady).not.toBeNull()
  await cluster.pass(8_000)
  expect(await client.ask('incr n 1\r\n')).toBe('2\r\n')
  expect(process.proxy?.whyNotReady).toBeNull()
})

test('a client that does not read holds bounded memory and delays no other client', async () => {
  const { cluster, process, connect } = await start(1, { memoryBytes: 2 * 1024 * 1024 })
  const [slow, other] = [connect(), connect()]
  const value = 'x'.repeat(200_000)
  expect(await other.ask(set('a', value))).toBe('STORED\r\n')
  slow.stream.pause()
  slow.stream.write(`get ${'a '.repeat(30)}\r\n${'get a\r\n'.repeat(30)}mn\r\n`)
  await cluster.pass(7_000)
  expect(process.proxy?.metrics.stats.bytesWritten).toBeLessThan(3_000_000)
  expect(await other.ask('mg a s\r\n')).toBe('HD s200000\r\n')
  slow.stream.resume()
  const item = `VALUE a 0 ${value.length}\r\n${value}\r\n`
  const expected = `${item.repeat(30)}END\r\n${`${item}END\r\n`.repeat(30)}MN\r\n`
  expect((await slow.ask('', 'MN\r\n')) === expected).toBe(true)
})

test('a stopping proxy answers the requests in flight, even across a failover', async () => {
  const { cluster, process, connect } = await start(1)
  const client = connect()
  expect(await client.ask(set('n', '0'))).toBe('STORED\r\n')
  cluster.leader?.kill(60_000)
  client.stream.write('incr n 1\r\nincr n 1\r\nget n\r\n')
  await cluster.pass(10)
  const stopped = process.proxy?.stop()
  expect(await client.ask('', null)).toBe('1\r\n2\r\nVALUE n 0 1\r\n2\r\nEND\r\n')
  client.stream.destroy()
  await within(cluster, 1_000, Promise.resolve(stopped))
  await cluster.pass(10)
  expect(process.proxy?.upstreamCount).toBe(0)
})

test('a passthrough reply waits for a client that does not read', async () => {
  const { cluster, process, connect } = await start(1)
  const client = connect()
  for (const key of 'abcd') await client.ask(set(key, 'x'.repeat(900_000)))
  client.stream.pause()
  client.stream.write('backup\r\n')
  await cluster.pass(3_000)
  const { bytesWritten } = process.proxy?.metrics.stats ?? {}
  expect(bytesWritten).toBeGreaterThan(1_000_000)
  await cluster.pass(5_000)
  expect(process.proxy?.metrics.stats.bytesWritten).toBe(bytesWritten)
  client.stream.resume()
  expect((await client.ask('mn\r\n', 'MN\r\n')).length).toBeGreaterThan(3_600_000)
})

test('a backup is requested from the next leader if the leader freezes', async () => {
  const { cluster, connect } = await start(1)
  const client = connect()
  await client.ask(set('k', 'v'))
  const { leader } = cluster
  client.stream.write('backup\r\n')
  await cluster.pass(5)
  leader?.host.pause()
  expect(await client.ask('', 'END\r\n')).toMatch(/^BACKUP \d+/)
})

test('the writes of a client that has disconnected are applied, and its reads skipped', async () => {
  const { cluster, connect } = await start(1)
  const [gone, other] = [connect(), connect()]
  expect(await other.ask(set('n', '0'))).toBe('STORED\r\n')
  cluster.leader?.kill(60_000)
  gone.stream.write('incr n 1\r\nget n\r\n'.repeat(50))
  await cluster.pass(10)
  gone.stream.destroy()
  await cluster.pass(6_000)
  expect(await other.ask('incr n 0\r\n')).toBe('50\r\n')
  const [, gets] = /cmd_get (\d+)/.exec(await other.ask('stats\r\n', 'END\r\n')) ?? []
  expect(Number(gets)).toBeLessThan(10)
})

test('a write that was applied is not reported as refused when reply memory is full', async () => {
  const { cluster, connect } = await start(1)
  expect(await connect().ask(set('n', '1'))).toBe('STORED\r\n')
  const upstream = upstreamOf(cluster, 'lb')
  const replies: string[] = []
  const pipeline = new Pipeline(upstream, upstream.poolOf(null), {
    onSettled: ({ data }, line) => void replies.push(`${line}/${data}`),
    onTimeout: () => {},
    wantsValues: () => true,
    mayHold: () => false,
    onHeld: () => {},
  })
  const nowMs = upstream.io.clock.monotonicMs()
  pipeline.add(new Operation('ma n v\r\n', 0, 'write'), nowMs, nowMs)
  pipeline.add(asLoggedRead(new Operation('gat 100 n\r\n', 0, 'read')), nowMs, nowMs)
  await cluster.pass(2_000)
  expect(replies).toEqual(['VA 1/2\r\n', expect.stringMatching(/^SERVER_ERROR outcome unknown/)])
})

test('keys are not routed differently without a new map version', async () => {
  const { cluster, connect } = await start(2)
  const status = await connect().ask('status\r\n', 'end\r\n')
  const leaderless = status.replaceAll(/"leader":"[^"]*"/g, '"leader":null')
  // One load balancer knows no leader, so the query goes on to one that does not answer.
  for (const [host, reply] of Object.entries({ leaderless, silent: '' })) {
    const { network } = new Host(cluster.world, cluster.network, host).boot()
    void network.listen({ host, port: BALANCER_CLIENT_PORT }, (stream) => {
      stream.handle({ onData: () => void (reply && stream.write(reply)), onEnd() {}, onClose() {} })
    })
  }
  const upstream = upstreamOf(cluster, 'leaderless', 'silent')
  const states = new Set<string>()
  for (let step = 0; step < 20; step++) {
    const shard = upstream.poolOf(null).shardOf(0xffff_fff0)
    states.add(`version ${upstream.mapVersion}: shard ${shard}`)
    await cluster.pass(100)
  }
  expect([...states]).toEqual(['version 0: shard 0', 'version 1: shard 1'])
})

longTest('clients see no error while the number of shards changes', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 6)
  const { world, servers } = cluster
  new ProxyProcess(cluster, { requestTimeoutMs: 15_000 })
  await cluster.pass(8_000)
  const wrong: string[] = []
  const options = { mayVanish: false, isOneShard: false, onWrong: wrong.push.bind(wrong) }
  const streamers = ['a', 'b', 'c'].map((name) => new StreamingClient(cluster, name, options))
  for (const count of [2, 1]) {
    await cluster.pass(1_000)
    await cluster.ask(`shard-count ${count}\r\n`, cluster.leaderOf(0) ?? undefined, 'end\r\n')
    const isDone = () =>
      new Set(servers.map(({ shard }) => shard)).size === count &&
      servers.every(({ server }) => server?.replica && !server.reports.status().moving)
    for (let second = 0; second < 60 && !isDone(); second++) await cluster.pass(1_000)
    expect(isDone()).toBe(true)
  }
  for (const streamer of streamers) {
    streamer.isStopped = true
    streamer.readAll()
  }
  const areIdle = () => streamers.every(({ isIdle }) => isIdle)
  await world.runFor(20_000, areIdle)
  expect([areIdle(), ...wrong, ...streamers.flatMap(({ errors }) => errors)]).toEqual([true])
})

test.each(chosenSeeds(1))(
  'histories through the proxy are linearizable and ordered under faults: run %d',
  async (nth) => {
    const { stats } = await cleanResult(inPreset('proxy'), nth)
    expect(stats.operationCount).toBeGreaterThan(500)
  },
)

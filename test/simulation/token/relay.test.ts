/** A member that loads or catches up has another member execute its clients' requests. */
import { beforeEach, describe, expect, test } from 'vitest'
import { diagnose } from '../../../src/admin/diagnosis.ts'
import { describeTolerance } from '../../../src/admin/machines.ts'
import { observe } from '../../../src/admin/observe.ts'
import { whyNoneMayStop } from '../../../src/admin/restart-check.ts'
import { connect } from '../../../src/client/client.ts'
import { OPCODE } from '../../../src/protocol/memcached/binary-replies.ts'
import type { ServerOptions } from '../../../src/server/options.ts'
import { usersOf } from '../../support/auth/users.ts'
import { replyPackets, requestPacket, word } from '../../support/protocol/packets.ts'
import { CountingClient } from '../harness/clients/counting-client.ts'
import { timedCall } from '../harness/clients/timed-call.ts'
import { CLIENT_PORT } from '../harness/clusters/processes.ts'
import { SETTINGS } from '../harness/clusters/small-cluster.ts'
import type { Image, Machine } from '../harness/clusters/token-machine.ts'
import { within } from '../harness/clusters/with-library.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { Host } from '../harness/environment/host.ts'
import { repliesWithin } from '../replies-within.ts'
import { ScriptedSite } from './scripted-site.ts'

const SESSION = 'VALUE session 0 4\r\nkept\r\nEND\r\n'

let site: ScriptedSite
let io: ReturnType<Host['boot']>
let member: Machine

beforeEach(() => {
  site = new ScriptedSite()
  site.settings = { ...SETTINGS, timing: 'shipped' }
  io = new Host(site.cluster.world, site.cluster.network, 'application').boot()
})

async function grow(count: number) {
  await site.grow(count)
  member = site.followers[0] as Machine
}

async function restartSlowly(machine = member) {
  machine.host.isLoadDelayed = () => true
  machine.kill(0)
  await site.cluster.pass(300)
}

async function finishLoading() {
  member.host.isLoadDelayed = () => false
  await site.until(() => member.server?.gateway.relay === null)
}

function say(requests: string, ms = 300) {
  return repliesWithin(ms, site.cluster, member, requests)
}

function observeAt({ host }: Machine) {
  const asked = [{ host: host.name, port: CLIENT_PORT }]
  return within(site.cluster, 3_000, observe({ asked, whom: 'server', io, servers: io }))
}

function stallTunnels(isStalled: boolean) {
  for (const stream of site.cluster.network.streams)
    if (stream.isRelay) stream.isStalled = isStalled
}

/** @returns the longest wait of clients that stream requests while `act` runs. */
async function expectUnnoticed(act: () => unknown) {
  const { world } = site.cluster
  const clients = [1, 2, 3, 4].map((at) => new CountingClient(world, io, member.host, `n${at}`))
  await site.cluster.pass(300)
  await act()
  await site.cluster.pass(1_000)
  for (const client of clients)
    expect(client).toMatchObject({ error: null, violation: null, isClosed: false })
  for (const client of clients) client.isStopped = true
  await site.until(() => clients.every(({ isAllAnswered }) => isAllAnswered))
  return Math.max(...clients.map(({ longestWaitMs }) => longestWaitMs))
}

describe('a loading member', () => {
  test.each([2, 3])('of %i answers the text, meta and binary protocols', async (count) => {
    await grow(count)
    await restartSlowly()
    expect(
      await say('set n 0 0 1 noreply\r\n1\r\nincr n 2\r\ngat 50 n absent\r\nget session\r\n'),
    ).toBe(`3\r\nVALUE n 0 1\r\n3\r\nEND\r\n${SESSION}`)
    expect(await say('mg n t v\r\nmd n I\r\nmg n\r\nmg n\r\nmg new N30 t\r\nmn\r\n')).toBe(
      'VA 1 t50\r\n3\r\nHD\r\nHD X W\r\nHD Z X\r\nHD t30 W\r\nMN\r\n',
    )
    const packets = [
      requestPacket(OPCODE.set, { key: 'a b', extras: word(0) + word(0), value: 'v' }),
      requestPacket(OPCODE.getAndTouch, { key: 'a b', extras: word(60) }),
      requestPacket(OPCODE.flush),
      requestPacket(OPCODE.get, { key: 'a b' }),
    ]
    expect(replyPackets(await say(packets.join('')))).toMatchObject([
      { status: 0 },
      { status: 0, value: 'v' },
      { status: 0 },
      { status: 1 },
    ])
    expect(member.replica).toBeNull()
  })

  test('answers a get of more keys and bytes than one fetch has', async () => {
    await grow(3)
    await restartSlowly()
    const value = 'v'.repeat(600_000)
    await say(set('large', value), 1_000)
    const replies = await say(`get large ${'session '.repeat(1_500)}large large\r\n`, 3_000)
    expect([replies.split(value).length, replies.split('kept').length]).toEqual([4, 1_501])
  })

  test('reports no settings before it knows them', async () => {
    await grow(3)
    for (const request of ['eviction evict page', 'cache-mode on'])
      await repliesWithin(500, site.cluster, site.leader as Machine, `${request}\r\n`)
    await restartSlowly()
    const error = "SERVER_ERROR this server has not loaded the cluster's settings yet: [^\n]*\n"
    expect(await say('stats settings\r\nstats set\r\nget session\r\n')).toMatch(
      new RegExp(`^${error}${error}${SESSION}$`),
    )
    const [packet] = replyPackets(await say(requestPacket(OPCODE.stat, { key: 'settings' })))
    expect(packet?.status).toBeGreaterThan(0)
    await finishLoading()
    expect(await say('stats settings\r\n')).toMatch(
      /STAT evictions on\r\n.*STAT cache_mode on\r\n/s,
    )
  })

  test('flushes the cache in cache mode', async () => {
    await grow(3)
    for (const request of ['eviction evict page', 'cache-mode on'])
      await repliesWithin(500, site.cluster, site.leader as Machine, `${request}\r\n`)
    await restartSlowly()
    const replies = await say(`${set('page', 'v')}flush_all\r\nget page session\r\n`)
    expect(replies).toBe(`STORED\r\nOK\r\n${SESSION}`)
  })

  test('does not fetch a whole pipeline again after each touch', async () => {
    await grow(3)
    const keys = Array.from({ length: 100 }, (_, at) => `k${at}`)
    await say(keys.map((key) => set(key, 'v'.repeat(10_000))).join(''), 1_000)
    await restartSlowly()
    const { network } = site.cluster
    const bytesBefore = network.deliveredBytes
    const replies = await say(keys.map((key) => `mg ${key} v T99\r\n`).join(''), 3_000)
    expect(replies.split('VA ')).toHaveLength(101)
    expect(network.deliveredBytes - bytesBefore).toBeLessThan(6_000_000)
  })

  test('does not time out a read behind a reply that its client takes slowly', async () => {
    await grow(3)
    await say(set('large', 'v'.repeat(500_000)), 1_000)
    await restartSlowly()
    site.cluster.network.thinTo.set('application', 1_000)
    let replies = ''
    const parts = [
      [0, `get${' large'.repeat(8)}\r\n`],
      [50, 'get session\r\n'],
    ] as const
    timedCall(io, member.host, parts, (all) => {
      replies = all
    })
    await site.until(() => replies !== '')
    expect(replies.slice(-SESSION.length)).toBe(SESSION)
  })

  test("fails only the overdue writes, and not another client's later write", async () => {
    await grow(3)
    await restartSlowly()
    site.cluster.network.thinTo.set(site.leader?.host.name ?? '', 1_000)
    site.cluster.connect(member).send(set('large', 'v'.repeat(1_000_000)).repeat(3))
    await site.cluster.pass(SETTINGS.requestTimeoutMs)
    expect(await say(set('small', 'v'), 2_000)).toBe('STORED\r\n')
  })

  test('limits the writes that it queues for a slow tunnel', async () => {
    await grow(3)
    await restartSlowly()
    const { network } = site.cluster
    network.thinTo.set(site.leader?.host.name ?? '', 200)
    const writes = set('large', 'v'.repeat(1_000_000)).repeat(3)
    for (let round = 0; round < 6; round++) {
      for (let at = 0; at < 5; at++) site.cluster.connect(member).send(writes)
      await site.cluster.pass(SETTINGS.requestTimeoutMs + 500)
    }
    expect(network.bufferedBytesMax).toBeLessThan(75_000_000)
  })

  test('serves the library', async () => {
    await grow(3)
    await restartSlowly()
    const use = async () => {
      const client = await connect({ servers: [`${member.host.name}:${CLIENT_PORT}`] }, { io })
      await client.set('user', 'alice')
      return String(await client.get('user'))
    }
    expect(await within(site.cluster, 500, use())).toBe('alice')
  })

  test('finds a target although its token names only itself', async () => {
    await grow(3)
    member = site.machines[0] as Machine
    await restartSlowly()
    await site.cluster.pass(500)
    expect(await say('get session\r\n')).toBe(SESSION)
  })

  test('is reported as loading by every member, and lets no other member stop', async () => {
    await grow(3)
    await restartSlowly()
    await site.cluster.pass(5_000)
    for (const machine of site.machines) {
      const observation = await observeAt(machine)
      const codes = diagnose(observation).map(({ code }) => code)
      expect(codes).toEqual(['serverStarting'])
      expect(whyNoneMayStop(observation)).toContain('starting')
    }
    expect(member.server).toBeNull()
    for (const request of ['get-local session', 'lru_crawler metadump all'])
      expect(await say(`${request}\r\n`)).toContain('loading its data')
    const status = site.leader?.server?.reports.status()
    expect(status && describeTolerance(status)).toContain('loading its data')
  })

  test('is not reported as silent at the end of a long load', async () => {
    await grow(3)
    await restartSlowly()
    // Its first reply to the leader waits for the disk.
    member.host.syncDelayMs = [200, 300]
    await site.cluster.pass(10_000)
    member.host.isLoadDelayed = () => false
    const others = site.machines.filter((each) => each !== member)
    for (let count = 0; count < 300; count++) {
      await site.cluster.pass(10)
      const notes = others.flatMap(({ server }) => server?.reports.status().members ?? [])
      expect(notes.map(({ note }) => note).join()).not.toContain('silent')
    }
  })

  test('is no longer reported as loading once it has loaded, although it hears no leader', async () => {
    site.settings = { ...site.settings, evictAfterMs: 60_000 }
    await grow(3)
    site.cluster.network.datagramsLostTo.add(member.host.name)
    for (const { host } of site.machines) {
      const link = `${host.name}>${member.host.name}:${member.address.sport}`
      site.cluster.network.portFaults.set(link, 'dropped')
    }
    member.kill(0)
    await site.cluster.pass(10_000)
    expect(await say('get session\r\n')).toBe(SESSION)
    const status = site.leader?.server?.reports.status()
    expect(status && describeTolerance(status)).toContain('does not answer')
  })

  test('keeps its port closed while the others have no majority', async () => {
    await grow(3)
    site.followers[1]?.retire()
    await restartSlowly()
    await site.cluster.pass(2_000)
    expect(await say('version\r\n')).toBe('')
    await finishLoading()
    expect(await say('get session\r\n')).toBe(SESSION)
  })

  test('keeps its port closed after a failed start, whose cause clients should learn', async () => {
    await grow(3)
    member.memberOptions = { followsFailure: true }
    await restartSlowly()
    expect(await say('version\r\n')).toBe('')
  })

  test('fails requests in time once the others have lost their majority', async () => {
    await grow(3)
    await restartSlowly()
    site.followers[1]?.retire()
    const ms = SETTINGS.requestTimeoutMs + 500
    expect(await say('get session\r\n', ms)).toMatch(/^SERVER_ERROR/)
    expect(await say(set('a', 'b'), ms)).toMatch(/^SERVER_ERROR not stored/)
    expect(await say('get session\r\n', 50)).toMatch(/^SERVER_ERROR/)
  })

  test('answers its requests in flight, and stops without waiting for its data', async () => {
    await grow(3)
    await restartSlowly()
    stallTunnels(true)
    const connection = site.cluster.connect(member)
    connection.send(`${set('a', 'b')}get session\r\n`)
    await site.cluster.pass(50)
    member.stopCleanly(60_000)
    await site.cluster.pass(200)
    stallTunnels(false)
    await site.cluster.pass(500)
    // If the last reply was still in the send buffer, the server waits for the client to close.
    connection.close()
    await site.cluster.pass(500)
    expect([connection.replies, member.host.isUp]).toEqual([`STORED\r\n${SESSION}`, false])
  })
})

describe('a connection', () => {
  test('returns to the replica without a pause', async () => {
    await grow(3)
    await restartSlowly()
    expect(await expectUnnoticed(finishLoading)).toBeLessThan(150)
  })

  test('returns only once its relayed writes have ended', async () => {
    await grow(3)
    await restartSlowly()
    await expectUnnoticed(async () => {
      stallTunnels(true)
      await site.cluster.pass(100)
      member.host.isLoadDelayed = () => false
      await site.cluster.pass(600)
      expect(await say(set('other', 'client'), 100)).toBe('STORED\r\n')
      stallTunnels(false)
    })
  })

  test('outlasts the graceful stop of the target', async () => {
    await grow(5)
    await restartSlowly()
    expect(await expectUnnoticed(() => site.leader?.stopCleanly(60_000))).toBeLessThan(500)
  })

  test('outlasts the death of the target, unless it has a write in flight', async () => {
    await grow(5)
    await restartSlowly()
    const [reader, writer] = [site.cluster.connect(member), site.cluster.connect(member)]
    stallTunnels(true)
    reader.send('get session\r\n')
    writer.send(`${set('a', 'first')}get a\r\n${set('a', 'second')}`)
    await site.cluster.pass(50)
    site.leader?.retire()
    stallTunnels(false)
    await site.cluster.pass(1_500)
    expect(reader.replies).toBe(SESSION)
    expect(writer.replies).toMatch(/^SERVER_ERROR outcome unknown.*\r\n$/)
    expect(await say('get a\r\n')).toBe('END\r\n')
  })
})

test('a loading member leaves a silent leader as soon as another member has a later term', async () => {
  await grow(5)
  await restartSlowly()
  await site.cluster.pass(500)
  site.leader?.host.pause()
  expect(await say('get session\r\n', 400)).toBe(SESSION)
})

test('a machine that joins serves before it has received the data', async () => {
  await grow(3)
  for (let at = 0; at < 8; at++) await say(set(`page${at}`, 'p'.repeat(500_000)))
  site.prepare = ({ host }) => {
    host.isLoadDelayed = () => true
  }
  member = site.join()
  await site.cluster.pass(500)
  const fetchSlowly = async () => {
    site.cluster.network.thinTo.set(member.host.name, 1_000)
    member.host.isLoadDelayed = () => false
    await site.until(() => Boolean(member.replica?.raft.leaderId))
    expect(diagnose(await observeAt(member)).map(({ code }) => code)).toEqual(['serverStarting'])
    expect(await say('stats settings\r\n')).toMatch(/^SERVER_ERROR this server has not loaded/)
    await finishLoading()
  }
  expect(await expectUnnoticed(fetchSlowly)).toBeLessThan(300)
})

test('the image of a sole voter never returns its clients to its outdated data', async () => {
  await site.start(1)
  await site.cluster.pass(3_000)
  member = site.machines[0] as Machine
  member.takeImage()
  site.join()
  site.join()
  await site.until(() => site.has([3, 3]))
  await say('delete session\r\n', 1_000)
  member.host.isLoadDelayed = () => true
  member.restore(member.images[0] as Image)
  await site.cluster.pass(3_000)
  site.cluster.network.datagramsLostTo.add(member.host.name)
  member.host.isLoadDelayed = () => false
  for (let left = 3; left > 0; left--) expect(await say('get session\r\n', 1_000)).toBe('END\r\n')
})

test.each([
  ['skips', 0],
  ['writes', 1],
])('a stop %s its last snapshot with %i other members dead', async (verb, deadCount) => {
  site.settings = { ...site.settings, segmentBytes: 100_000_000 }
  await grow(3)
  for (let at = 0; at < 15; at++) await say(set(`page${at % 5}`, 'p'.repeat(1_000_000)))
  if (deadCount > 0) site.followers[1]?.retire()
  await site.cluster.pass(2_000)
  const keystore = member.replica?.keystore
  member.stopCleanly(60_000)
  await site.until(() => !member.host.isUp)
  expect((keystore?.bytes ?? 0) > 5_000_000).toBe(verb === 'writes')
})

describe('with logins', () => {
  const LOGIN = 'set auth 0 0 11\r\nshop secret\r\n'

  async function restartAll(options: Partial<ServerOptions>, machines: readonly Machine[]) {
    for (const machine of machines) {
      machine.memberOptions = options
      machine.kill(0)
      await site.cluster.pass(2_000)
    }
  }
  const guarded = () => ({ users: usersOf('users 2', 'shop write session* secret') })

  test("a user has only that user's permissions", async () => {
    await grow(3)
    await restartAll(guarded(), site.machines)
    await restartSlowly()
    await site.cluster.pass(1_000)
    expect(await say('get session\r\n')).toContain('unauthenticated')
    expect(await say(`${LOGIN}get session\r\n`)).toBe(`STORED\r\n${SESSION}`)
    for (const request of ['get other\r\n', set('other', 'v'), 'flush_all\r\n'])
      expect(await say(LOGIN + request)).toContain('access denied')
  })

  test('a member without users does not expose members that require a login', async () => {
    await grow(3)
    const others = site.machines.filter((machine) => machine !== member)
    await restartAll(guarded(), others)
    await restartSlowly()
    await site.cluster.pass(2_000)
    expect(await say('get session\r\n')).toBe('')
  })
})

/** A small store with the default reserve, on large disks that other programs have filled. */
import { expect, test } from 'vitest'
import { MIB } from '../../../src/protocol/bytes.ts'
import { DEFAULT_LIMITS, DEFAULT_SLOWNESS } from '../../../src/server/limits/capacity-rules.ts'
import { SETTINGS } from '../harness/clusters/small-cluster.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { ScriptedSite } from './scripted-site.ts'

const VALUE = 'x'.repeat(1_000_000)
const KEYS = ['session1', 'session2', 'session3', 'session4', 'page1', 'page2', 'page3', 'page4']
/** By then, the reserve file exists. */
const RESERVE_FILE_MS = 7_000

const MODES = {
  'no eviction': { evicts: false },
  'cache mode': { evicts: true, keep: ['session'], isCacheMode: true },
  'a volatile cache': { evicts: true, keep: ['session'], isCacheMode: true, isVolatile: true },
} as const
type Mode = keyof typeof MODES

/** @param freeMibs The free space of each machine before its first start. The first machine leads. */
async function startSite(
  mode: Mode,
  freeMibs: readonly number[],
  uptimeMs = RESERVE_FILE_MS,
): Promise<ScriptedSite> {
  const site = new ScriptedSite()
  site.settings = {
    ...SETTINGS,
    limits: DEFAULT_LIMITS,
    slowness: DEFAULT_SLOWNESS,
    segmentBytes: 16 * MIB,
    timing: 'shipped',
  }
  site.prepare = (machine) => {
    machine.startOptions = MODES[mode]
    machine.host.disk.availableBytes = (freeMibs[site.machines.length] ?? 0) * MIB
  }
  if (freeMibs.length > 1) await site.grow(freeMibs.length)
  else site.join()
  await site.cluster.pass(uptimeMs)
  return site
}

/** Sends the requests in one pipeline, without retries. @returns the distinct replies. */
async function send(site: ScriptedSite, to: Machine, requests: string[]): Promise<string[]> {
  const connection = site.cluster.connect(to)
  const lines = (): string[] => connection.replies.split('\r\n').slice(0, -1)
  for (const request of requests) connection.send(request)
  await site.until(() => lines().length === requests.length)
  return [...new Set(lines())]
}

test.each<[Mode, number[]]>([
  ['no eviction', [48]],
  ['cache mode', [48]],
  ['a volatile cache', [48]],
  ['cache mode', [48, 48, 48]],
  ['cache mode', [9_000, 48, 48]],
])('with %s and %j MiB free, overwrites cause no refusal or eviction', async (mode, freeMibs) => {
  const site = await startSite(mode, freeMibs)
  const { leader, machines } = site
  const requests = [...KEYS, ...KEYS, ...KEYS, ...KEYS].map((key) => set(key, VALUE))
  for (let round = 0; round < 3; round++) {
    const machine = machines[round % machines.length] as Machine
    expect(await send(site, machine, requests)).toEqual(['STORED'])
  }
  expect(await site.cluster.ask('stats\r\n', leader, 'END\r\n')).toContain('STAT evictions 0\r')
  expect(site.leader?.id).toBe(leader?.id)
})

test.each<[Mode, number[]]>([
  ['no eviction', [48]],
  ['a volatile cache', [48]],
  ['cache mode', [48, 48, 48]],
])(
  'with %s, logouts work after all of %j MiB are taken, and after restarts',
  async (mode, mibs) => {
    const site = await startSite(mode, mibs)
    const { machines, cluster } = site
    const keyOf = ({ host }: Machine, round: number): string => `session-${host.name}-${round}`
    const rounds = [1, 2, 3]
    for (const machine of machines) {
      await send(
        site,
        machine,
        rounds.map((round) => set(keyOf(machine, round), 'user')),
      )
    }
    for (const { host } of machines) host.disk.isTakenByOthers = true
    for (const round of rounds) {
      await cluster.pass(5_000)
      for (const machine of machines) {
        const [login] = await send(site, machine, [set('session', 'user')])
        expect(login).toContain('out of disk space')
        const logouts = rounds.slice(0, round).map((each) => `delete ${keyOf(machine, each)}\r\n`)
        const expected = round === 1 ? ['DELETED'] : ['NOT_FOUND', 'DELETED']
        expect(await send(site, machine, logouts)).toEqual(expected)
        expect(machine.replica?.info.diskFacts.freeBytes).toBe(0)
      }
      for (const machine of machines) machine.losePower({ contents: 'lose', names: 'lose' }, 100)
    }
  },
)

test('a logout works if the disk fills soon after the first start', async () => {
  const site = await startSite('cache mode', [300], 1_500)
  const [machine] = site.machines as [Machine]
  await send(site, machine, [set('session', 'user')])
  machine.host.disk.isTakenByOthers = true
  await site.cluster.pass(1_000)
  expect(await send(site, machine, ['delete session\r\n'])).toEqual(['DELETED'])
})

test('no logout is refused while the log moves into the reserve file', async () => {
  const site = await startSite('cache mode', [300])
  const [machine] = site.machines as [Machine]
  const { disk } = machine.host
  const keys = Array.from({ length: 300 }, (_, index) => `session${index}`.padEnd(200, '-'))
  await send(
    site,
    machine,
    keys.map((key) => set(key, 'user')),
  )
  disk.isTakenByOthers = true
  await site.cluster.pass(1_000)
  expect(await disk.list('data')).toContain('reserve')
  const connection = site.cluster.connect(machine)
  for (const key of keys) {
    connection.send(`delete ${key}\r\n`)
    await site.cluster.pass(1)
  }
  await site.cluster.pass(1_000)
  expect(connection.replies).toBe('DELETED\r\n'.repeat(keys.length))
  expect(await disk.list('data')).not.toContain('reserve')
})

test.each<[number[], 'keeps running' | 'restarts']>([
  [[19], 'keeps running'],
  [[20], 'restarts'],
  [[22], 'keeps running'],
  [[25], 'keeps running'],
  [[25], 'restarts'],
  [[20, 20, 20], 'keeps running'],
])('writes resume once the same %j MiB are free again, if the store %s', async (mibs, how) => {
  const site = await startSite('cache mode', mibs)
  const { machines, cluster } = site
  const restart = (): void => {
    for (const machine of machines) machine.kill(100)
  }
  for (const { host } of machines) host.disk.isTakenByOthers = true
  restart()
  await cluster.pass(3_000)
  for (const { host } of machines) {
    expect(await host.disk.list('data')).not.toContain('reserve')
    host.disk.isTakenByOthers = false
  }
  if (how === 'restarts') restart()
  await cluster.pass(RESERVE_FILE_MS)
  for (const machine of machines) {
    expect(await send(site, machine, [set('session', 'user'), set('page', 'text')])).toEqual([
      'STORED',
    ])
    expect(await machine.host.disk.list('data')).toContain('reserve')
  }
})

/** A user logs in five times a second. @returns the distinct replies. */
async function keepLoggingIn(site: ScriptedSite, to: Machine, count: number): Promise<string[]> {
  const replies: string[] = []
  while (replies.length < count) {
    replies.push(...(await send(site, to, [set('session', 'user')])))
    await site.cluster.pass(200)
  }
  return [...new Set(replies)]
}

test('a full leader yields to a voter whose disk has just been slow', async () => {
  const site = await startSite('a volatile cache', [300, 300, 300])
  const leader = site.leader as Machine
  for (const { host } of site.followers) host.syncDelayMs = [400, 400]
  await keepLoggingIn(site, leader, 8)
  for (const { host } of site.followers) host.syncDelayMs = host.usualSyncDelayMs
  leader.host.disk.isTakenByOthers = true
  expect(await keepLoggingIn(site, leader, 10)).toEqual(['STORED'])
})

test.each([0, 50, 100, 150, 200, 250])(
  'a full leader is not reelected if the others stall %i ms after its disk fills',
  async (delayMs) => {
    const site = await startSite('a volatile cache', [4_000, 4_000, 4_000])
    const { followers, cluster } = site
    const leader = site.leader as Machine
    await keepLoggingIn(site, leader, 4)
    leader.host.disk.isTakenByOthers = true
    for (const { host } of followers) {
      cluster.world.after(delayMs, () => host.pause())
      cluster.world.after(delayMs + 900, () => host.resume())
    }
    expect(await keepLoggingIn(site, leader, 10)).toEqual(['STORED'])
  },
)

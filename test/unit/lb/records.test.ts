/** What a load balancer persists when it sees two clusters at once. */

import { expect, test } from 'vitest'
import type { Address, Io } from '../../../src/io/io.ts'
import { replaceFile } from '../../../src/io/replace-file.ts'
import { Balancer } from '../../../src/lb/lb.ts'
import { checkedLine } from '../../../src/protocol/checked-line.ts'
import { digestOf, encodeDatagram } from '../../../src/protocol/cluster/balancer.ts'
import { isPart, Reassembly } from '../../../src/protocol/cluster/parts.ts'
import { OLDEST_PEER_PROTOCOL, UPGRADE_ADVICE } from '../../../src/protocol/cluster/versions.ts'
import { ManualTimers } from '../../support/io/manual-timers.ts'
import { MemoryDisk } from '../../support/io/memory-disk.ts'
import { registration } from '../../support/lb/reports.ts'

/** A load balancer on this disk, and what it warns of. */
async function startOn(disk: MemoryDisk, timers: ManualTimers, shards?: number, nowMs = () => 0) {
  const failures: Error[] = []
  const warnings: string[] = []
  const sent: Buffer[] = []
  let hear: (bytes: Buffer, from: Address) => void = () => {}
  const io: Io = {
    clock: { monotonicMs: nowMs, passedMs: nowMs, wallMs: nowMs },
    random: { float: () => 0, hex: () => 'f00d' },
    timers,
    disk,
    process: null as never,
    network: {
      bindDatagrams: async (_, onDatagram) => {
        hear = onDatagram
        return { send: (bytes) => void sent.push(Buffer.from(bytes)), close: async () => {} }
      },
      listen: async () => ({ close: async () => {} }),
      listenAtFile: () => Promise.reject() as never,
      connect: () => Promise.reject() as never,
    },
  }
  const logger = { info() {}, error() {}, warn: (_: object, text: string) => warnings.push(text) }
  const address = { host: 'lb', port: 1 }
  const balancer = await Balancer.start({
    io,
    logger,
    client: address,
    server: address,
    directory: '/lb',
    ...(shards === undefined ? {} : { shards }),
    onFailure: (error) => failures.push(error),
  })
  return { balancer, warnings, failures, hear, sent }
}

test('a leader counts as one of the reporting servers, not as an extra one', async () => {
  const { balancer, hear } = await startOn(new MemoryDisk(), new ManualTimers())
  const roles = { a: 'leader', b: 'follower' } as const
  for (const [id, role] of Object.entries(roles)) {
    hear(registration(id, 'c1', { role, leader: 'a' }), { host: id, port: 1 })
  }
  expect(balancer.servers.map(({ id }) => id)).toEqual(['a', 'b'])
  await balancer.stop()
})

test('a server gets all of its neighbours in parts, once', async () => {
  const { balancer, hear, sent } = await startOn(new MemoryDisk(), new ManualTimers())
  const answerTo = (bytes: Buffer) => {
    sent.length = 0
    hear(bytes, { host: 'any', port: 1 })
    const parts = new Reassembly()
    const whole = sent.map((each) => (isPart(each) ? parts.add(each, '') : each)).at(-1)
    return JSON.parse(`${whole}`)
  }
  for (let at = 0; at < 70; at++) {
    hear(registration(`s${at}`, at < 64 ? 'c1-1' : 'c1-2', { shards: 3 }), {
      host: `s${at}`,
      port: 1,
    })
  }
  const current = registration('new', 'c1', { shards: 3 })
  hear(current, { host: 'any', port: 1 })
  const { neighbours } = answerTo(current)
  expect([neighbours.length, sent.every(isPart)]).toEqual([70, true])
  const again = { ...JSON.parse(`${current}`), digest: digestOf(neighbours) }
  expect(answerTo(encodeDatagram(again))).not.toHaveProperty('neighbours')
  await balancer.stop()
})

test.each([
  [3, 1],
  [2, 0],
  [undefined, 0],
])(
  'a cluster of two shards keeps them where %s are wanted, and says so once',
  async (wanted, count) => {
    const disk = new MemoryDisk()
    const lines = ['cluster c1 - 2', 'cluster c1-1 - 2'].map((line) => checkedLine(line)).join('')
    await disk.makeDirectory('/lb')
    await replaceFile(disk, '/lb', 'cluster', [Buffer.from(lines)])
    const timers = new ManualTimers()
    const { balancer, warnings } = await startOn(disk, timers, wanted)
    for (let turn = 0; turn < 3; turn++) timers.fire()
    expect(balancer.shards).toHaveLength(2)
    const about = warnings.filter((text) => text.startsWith('--shards 3 has no effect: '))
    expect(about).toHaveLength(count)
    await balancer.stop()
  },
)

test.each([OLDEST_PEER_PROTOCOL - 1, undefined])(
  'a server of protocol %s is refused, and both sides are told how to upgrade',
  async (protocol) => {
    const { balancer, hear, sent, warnings } = await startOn(new MemoryDisk(), new ManualTimers())
    hear(registration('a', 'c1', { protocol }), { host: 'a', port: 1 })
    const advice = expect.stringContaining(UPGRADE_ADVICE)
    expect(balancer.status.members).toEqual([])
    expect(JSON.parse(`${sent[0]}`)).toMatchObject({ cluster: null, refused: advice })
    expect(warnings).toContainEqual(advice)
    expect(balancer.status.conditions).toEqual([{ code: 'versionTooOld', text: advice }])
    hear(registration('a', 'c1', { protocol: OLDEST_PEER_PROTOCOL }), { host: 'a', port: 1 })
    expect(balancer.status.members).toMatchObject([{ id: 'a' }])
    await balancer.stop()
  },
)

test('a member reports a cluster and then its recovered copy: the last is kept', async () => {
  const disk = new MemoryDisk()
  let nowMs = 0
  const { balancer, hear, failures } = await startOn(
    disk,
    new ManualTimers(),
    undefined,
    () => nowMs,
  )
  hear(registration('b', 'c1'), { host: 'b', port: 1 })
  for (; nowMs <= 4_000; nowMs += 1_000) hear(registration('a', 'c1.1-a'), { host: 'a', port: 1 })
  for (let turn = 0; turn < 100; turn++) await new Promise(setImmediate)
  expect(failures).toEqual([])
  expect(`${await disk.readFile('/lb/cluster')}`).toMatch(/^cluster c1\.1-a - [0-9a-f]{8}\n$/)
  await balancer.stop()
})

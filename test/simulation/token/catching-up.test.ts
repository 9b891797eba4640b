/** A member that was cut off catches up at the speed of its link, and answers its clients meanwhile. */
import { expect, test } from 'vitest'
import { MIB } from '../../../src/protocol/bytes.ts'
import { timedCall } from '../harness/clients/timed-call.ts'
import { SETTINGS } from '../harness/clusters/small-cluster.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { Host } from '../harness/environment/host.ts'
import { bothWays } from '../harness/faults/actions/network.ts'
import { repliesWithin } from '../replies-within.ts'
import { ScriptedSite } from './scripted-site.ts'

const MISSED_BYTES = 24_000_000
/** 20 Mbit/s. */
const BYTES_PER_MS = 2_500

test.each([
  { valueBytes: 20_000, syncMs: 2, waitMsMax: 600 },
  { valueBytes: 20_000, syncMs: 300, waitMsMax: 600 },
  { valueBytes: 1_000_000, syncMs: 2, waitMsMax: 3_000 },
])(
  'values of $valueBytes bytes, and syncs of up to $syncMs ms',
  async ({ valueBytes, syncMs, waitMsMax }) => {
    const site = new ScriptedSite()
    site.settings = {
      ...SETTINGS,
      timing: 'shipped',
      requestTimeoutMs: 4_500,
      segmentBytes: 64 * MIB,
    }
    await site.grow(3)
    const { cluster, machines } = site
    const { world, network } = cluster
    const [leader, member] = [site.leader, site.followers[0]] as [Machine, Machine]
    for (const link of bothWays([member], machines)) network.cuts.add(link)
    await cluster.pass(3_000)
    const burst = set('page', 'p'.repeat(valueBytes)).repeat(1_000_000 / valueBytes)
    for (let bytes = 0; bytes < MISSED_BYTES; bytes += 1_000_000)
      await repliesWithin(200, cluster, leader, burst)
    const lastIndex = leader.replica?.raft.log.lastIndex ?? 0

    network.thinTo.set(member.host.name, BYTES_PER_MS)
    member.host.syncDelayMs = [1, syncMs]
    network.cuts.clear()
    await site.until(() => leader.replica?.raft.progressOf(member.id ?? '')?.state === 'replicate')
    const startMs = world.nowMs
    const io = new Host(world, network, 'application').boot()
    const waitsMs: number[] = []
    const isCurrent = () => (member.replica?.machine.appliedIndex ?? 0) >= lastIndex
    const visit = (request: string, expected: string) => {
      const sentMs = world.nowMs
      timedCall(io, member.host, [[0, request]], (reply) => {
        waitsMs.push(reply === expected ? world.nowMs - sentMs : Number.POSITIVE_INFINITY)
        if (!isCurrent()) visit(request, expected)
      })
    }
    visit('mg session v\r\n', 'VA 4\r\nkept\r\n')
    visit(set('other', 'v'), 'STORED\r\n')
    await site.until(isCurrent)
    expect.soft(world.nowMs - startMs).toBeLessThan((1.1 * MISSED_BYTES) / BYTES_PER_MS)
    await cluster.pass(5_000)
    expect(Math.max(...waitsMs)).toBeLessThan(waitMsMax)
  },
)

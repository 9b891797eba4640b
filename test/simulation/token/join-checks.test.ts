/** A join tells a firewall from a member that misses deadlines. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { ClusterKeys } from '../../../src/auth/cluster-keys.ts'
import type { Io } from '../../../src/io/io.ts'
import { OLDEST_PEER_PROTOCOL, UPGRADE_ADVICE } from '../../../src/protocol/cluster/versions.ts'
import { checkJoin } from '../../../src/server/discovery/token/join-checks.ts'
import { SelfReport } from '../../../src/server/lifecycle/self-report.ts'
import { Host } from '../harness/environment/host.ts'
import { ScriptedSite } from './scripted-site.ts'

async function outcomeOfJoin({ cluster, machines }: ScriptedSite, io: Io): Promise<string> {
  const checked = checkJoin({
    io,
    token: { cluster: machines[0]?.group ?? '', members: machines.map(({ address }) => address) },
    keys: new ClusterKeys(['key 1']),
    peer: { host: 'joiner', port: 6001 },
    sip: 'joiner',
    memoryBytes: Number.POSITIVE_INFINITY,
    memorySource: '',
    users: undefined,
    attemptCount: 3,
  }).then(() => 'admitted', String)
  await cluster.pass(20_000)
  return checked
}

test.each([
  [3_000, /^admitted$/],
  [60_000, /UDP from this machine to \S+ is blocked/],
])('a join that gets no datagram for %d ms ends with %s', async (silentMs, outcome) => {
  const site = new ScriptedSite()
  await site.start(1)
  const { cluster } = site
  await cluster.pass(3_000)
  const io = new Host(cluster.world, cluster.network, 'joiner').boot()
  const endMs = io.clock.monotonicMs() + silentMs
  const network: Io['network'] = {
    ...io.network,
    bindDatagrams: (address, receive, ...rest) =>
      io.network.bindDatagrams(
        address,
        (...datagram) => {
          if (io.clock.monotonicMs() > endMs) receive(...datagram)
        },
        ...rest,
      ),
  }
  expect(await outcomeOfJoin(site, { ...io, network })).toMatch(outcome)
})

test.each([
  ['a follower', 3],
  ['the leader', 3],
  ['the only member', 1],
])('a join outlasts the restart of %s', async (who, count) => {
  const site = new ScriptedSite()
  await site.start(count)
  const { cluster, machines, leader } = site
  await cluster.pass(3_000)
  const io = new Host(cluster.world, cluster.network, 'joiner').boot()
  const member = machines.findLast((machine) => (machine === leader) === (who !== 'a follower'))
  member?.kill(5_000)
  expect(await outcomeOfJoin(site, io)).toBe('admitted')
})

test('a join fails if only the leader reaches a member', async () => {
  const site = new ScriptedSite()
  await site.start(3)
  const { cluster, machines, leader } = site
  await cluster.pass(3_000)
  const io = new Host(cluster.world, cluster.network, 'joiner').boot()
  const follower = machines.findLast((machine) => machine !== leader)
  cluster.network.cuts.add(`joiner>${follower?.host.name}`)
  expect(await outcomeOfJoin(site, io)).toMatch(/answers the leader, but not this machine/)
})

test('a join to a cluster that is too old names both ways forward', async () => {
  const site = new ScriptedSite()
  await site.start(1)
  const { cluster } = site
  await cluster.pass(3_000)
  const facts = SelfReport.prototype.forJoiners
  const older = vi.spyOn(SelfReport.prototype, 'forJoiners')
  older.mockImplementation(function (this: SelfReport) {
    return { ...facts.call(this), protocol: OLDEST_PEER_PROTOCOL - 1 }
  })
  onTestFinished(() => older.mockRestore())
  const io = new Host(cluster.world, cluster.network, 'joiner').boot()
  expect(await outcomeOfJoin(site, io)).toContain(UPGRADE_ADVICE)
})

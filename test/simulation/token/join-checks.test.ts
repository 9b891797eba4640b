/** A join tells a firewall from a member that misses deadlines. */
import { expect, test } from 'vitest'
import { ClusterKeys } from '../../../src/auth/cluster-keys.ts'
import type { Io } from '../../../src/io/io.ts'
import { checkJoin } from '../../../src/server/discovery/token/join-checks.ts'
import { Host } from '../harness/environment/host.ts'
import { ScriptedSite } from './scripted-site.ts'

test.each([
  [3_000, /^admitted$/],
  [60_000, /UDP from this machine to \S+ is blocked/],
])('a join that gets no datagram for %d ms ends with %s', async (silentMs, outcome) => {
  const site = new ScriptedSite()
  await site.start(1)
  const { cluster, machines } = site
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
  const checked = checkJoin({
    io: { ...io, network },
    token: { cluster: machines[0]?.group ?? '', members: machines.map(({ address }) => address) },
    keys: new ClusterKeys(['key 1']),
    peer: { host: 'joiner', port: 6001 },
    sip: 'joiner',
    memoryBytes: Number.POSITIVE_INFINITY,
    memorySource: '',
    users: undefined,
    attemptCount: 3,
  }).then(() => 'admitted', String)
  await cluster.pass(10_000)
  expect(await checked).toMatch(outcome)
})

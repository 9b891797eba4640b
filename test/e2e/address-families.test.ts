/** Real processes that use IPv4 and IPv6 in one cluster. */
import os from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { ask } from '../../src/client/balancer-client.ts'
import { connect } from '../../src/client/client.ts'
import { type Place, TestCluster } from '../support/cluster.ts'
import { io } from '../support/processes.ts'

const hasIpv6 = Object.values(os.networkInterfaces()).some((addresses) =>
  addresses?.some(({ address }) => address === '::1'),
)

test.skipIf(!hasIpv6)('servers on IPv4, on IPv6 and on both form one cluster', async () => {
  const on = (sip: string): Place => ({ cip: '::1', sip, command: [] })
  const balancer: Place = { cip: '127.0.0.1', sip: '127.0.0.1', command: [] }
  const cluster = await TestCluster.launch({ balancer, servers: [on('127.0.0.1'), on('::1')] })
  onTestFinished(() => cluster.stop())
  const both = await cluster.addServer(on('::'))
  cluster.startServer(both, '--advertise-sip', '127.0.0.1', '--advertise-cip', '[::1]')
  await cluster.ready()

  const asked = [
    { host: '127.0.0.1', port: cluster.lbcport },
    { host: '::1', port: both.cport },
  ]
  for (const address of asked) {
    const lines = await ask(io, address, 'get-servers', 'server', 10_000)
    expect(lines).toEqual([expect.stringMatching(/^\[::1\]:\d+$/)])
    const client = await connect({ servers: lines })
    onTestFinished(() => client.close())
    await client.set('key', address.host)
    expect(String(await client.get('key'))).toBe(address.host)
  }
  const { members } = await cluster.status()
  expect(members.map(({ cip }) => cip)).toEqual(['::1', '::1', '::1'])
  expect(cluster.log).not.toContain('cannot send')
})

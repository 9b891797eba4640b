/** A loading member changes its target while a read is in flight. */
import { expect, test } from 'vitest'
import { SETTINGS } from '../harness/clusters/small-cluster.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { repliesWithin } from '../replies-within.ts'
import { ScriptedSite } from './scripted-site.ts'

function stall(tunnels: readonly { isStalled: boolean }[], isStalled: boolean): void {
  for (const tunnel of tunnels) tunnel.isStalled = isStalled
}

test("the former target's late answer does not give one user another user's session", async () => {
  const site = new ScriptedSite()
  site.settings = { ...SETTINGS, timing: 'shipped' }
  await site.grow(3)
  const { cluster } = site
  const member = site.followers[0] as Machine
  await repliesWithin(500, cluster, member, set('alice', 'AAAA') + set('bob', 'BBBB'))
  member.host.isLoadDelayed = () => true
  member.kill(0)
  await cluster.pass(600)
  const tunnels = [...cluster.network.streams].filter(
    ({ isRelay, host }) => isRelay && host === member.host,
  )
  const former = tunnels.filter(({ remote }) => remote.host === member.relayTarget?.host)
  const others = tunnels.filter((tunnel) => !former.includes(tunnel))
  const [alice, bob] = [cluster.connect(member), cluster.connect(member)]
  await cluster.pass(50)

  // Long enough for another target to answer, but not for the stalled tunnel to be closed.
  stall(former, true)
  alice.send('get alice\r\n')
  await cluster.pass(1_450)
  expect(alice.replies).toBe('VALUE alice 0 4\r\nAAAA\r\nEND\r\n')

  // The former target's answer arrives while the second read is in flight.
  stall(others, true)
  bob.send('get bob\r\n')
  await cluster.pass(20)
  stall(former, false)
  await cluster.pass(400)
  stall(others, false)
  await cluster.pass(500)
  expect(bob.replies).toBe('VALUE bob 0 4\r\nBBBB\r\nEND\r\n')
})

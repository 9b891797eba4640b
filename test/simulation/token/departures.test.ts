/** A machine that has left a token cluster stays out of it, although the leader changes. */
import { expect, test } from 'vitest'
import { SETTINGS } from '../harness/clusters/small-cluster.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { ScriptedSite } from './scripted-site.ts'

async function threeMachines() {
  const site = new ScriptedSite()
  site.settings = { ...SETTINGS, timing: 'shipped' }
  await site.grow(3)
  return site
}

/** Unlike `ScriptedSite.leave`, this function stops asking once the machine is out. */
async function leave(site: ScriptedSite, machine: Machine) {
  const isOut = () => site.leader?.replica?.admin.remove(machine.id ?? '').isOut
  for (let tries = 0; !isOut(); tries++) {
    expect(tries).toBeLessThan(100)
    await site.cluster.pass(100)
  }
  await site.cluster.pass(20)
  machine.retire()
}

function memberIds(site: ScriptedSite) {
  return site.leader?.replica?.raft.config.members.map(({ id }) => id)
}

// Each second, a server without a leader announces its address. Slow syncs lengthen that state.
test('a new leader does not add a machine that announced itself just before it left', async () => {
  for (let offsetMs = 0; offsetMs < 1_000; offsetMs += 50) {
    const site = await threeMachines()
    await site.cluster.pass(offsetMs)
    for (const { host } of site.machines) host.syncDelayMs = [60, 60]
    await leave(site, site.leader as Machine)
    await site.cluster.pass(300)
    await leave(site, site.leader as Machine)
    await site.cluster.pass(500)
    expect(memberIds(site), `after ${offsetMs} ms`).toHaveLength(1)
  }
})

test('a leader does not add a machine that it has told to stop after an earlier removal', async () => {
  const site = await threeMachines()
  const before = memberIds(site)
  const { admin, members } = site.leader?.replica ?? expect.unreachable()
  const address = { cip: 'm4', cport: 11211, sip: 'm4', sport: 11311 }
  expect(admin.remove('removed').isOut).toBe(true)
  members.setRegistered([{ id: 'removed', ...address, protocol: 18, silentMs: 0 }])
  await site.cluster.pass(500)
  expect(memberIds(site)).toEqual(before)
})

test('the removal of a standby names the commit as the reason for the wait', async () => {
  const site = new ScriptedSite()
  await site.grow(2)
  const { admin, raft } = site.leader?.replica ?? expect.unreachable()
  const standby = raft.config.members.find(({ voter }) => !voter) ?? expect.unreachable()
  expect(admin.remove(standby.id)).toEqual({ isOut: false, why: 'the change is not committed yet' })
})

test('a removed machine fails its open requests, and stops at once', async () => {
  const site = await threeMachines()
  const { cluster } = site
  const machine = site.followers[0] as Machine
  const { server, id } = machine
  const [reader, writer] = [cluster.connect(machine), cluster.connect(machine)]
  const request = (): void => {
    if (server?.isStopped) return
    reader.send('get session\r\n')
    writer.send('set other 0 0 1\r\nv\r\n')
    cluster.world.after(2, request)
  }
  request()
  site.leader?.replica?.admin.remove(id ?? '')
  await site.until(() => server?.isStopped === true)
  await cluster.pass(20)
  expect(reader.replies).toContain('SERVER_ERROR this server was removed')
  expect(writer.replies).toMatch(/SERVER_ERROR .*this server was removed/)
  for (const client of [reader, writer]) client.close()
  await cluster.pass(100)
  expect(server?.hasUnlocked).toBe(true)
})

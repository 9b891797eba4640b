/** A machine joins with keys that the cluster does not keep yet. */
import { expect, test } from 'vitest'
import { changeEviction } from '../../../src/admin/change-eviction.ts'
import { accessByToken, serviceToken } from '../../../src/procedures/membership.ts'
import { MEMCACHED } from '../../../src/procedures/names.ts'
import { takeOver } from '../../../src/procedures/takeover.ts'
import type { Token } from '../../../src/protocol/cluster/token.ts'
import { World } from '../harness/environment/world.ts'
import { runModelCommand } from '../harness/procedures/command.ts'
import { bootScenario, procedureNamed } from '../harness/procedures/setup.ts'
import { MachineUsers } from '../harness/procedures/users.ts'
import { completeIn } from '../harness/service-host/complete.ts'
import type { ModelMachine } from '../harness/service-host/machine.ts'

const idsOf = (length: number) =>
  [...'123'].map((n) => `${n}${'9f86d081884c7d65'.repeat(3)}`.slice(0, length))

async function boot(keys: string[]) {
  const world = new World(1)
  const machines = await bootScenario(world, {
    procedure: 'join',
    from: 'memcached',
    otherCount: 1,
  })
  const [member, machine] = machines as [ModelMachine, ModelMachine]
  await completeIn(world, 'a start', () => machine.manager.start(MEMCACHED))
  await world.runFor(5_000)
  const ask = (requests: string[]) =>
    completeIn(world, 'a request', () => new MachineUsers(machine, false).ask(requests))
  await ask(keys.map((key) => `ms ${key} 1 T86400\r\nx`))
  const found = async () => (await ask(keys.map((key) => `mg ${key} s`))).match(/HD/g)?.length
  return { member, machine, ask, found, join: procedureNamed('join', member) }
}

test.each([
  ['rate limits in memcached', 'rlflx:', []],
  ['carts that its own server keeps', 'cart:', ['cart:']],
])('a flush after the join spares the %s', async (_, prefix, keep) => {
  const { machine, ask, found, join } = await boot(['a', 'b', 'c'].map((id) => prefix + id))
  if (keep.length > 0) await runModelCommand(machine, (run) => takeOver(run, { keep, yes: true }))
  const { end, output } = await runModelCommand(machine, join)
  expect(end, output).toBe('success')
  await ask(['flush_all'])
  expect(await found(), output).toBe(3)
})

test('a join stops if the operator says that unknown keys are sessions', async () => {
  const { machine, found, join } = await boot(idsOf(40).map((id) => `visitor:${id}`))
  const { end, output } = await runModelCommand(machine, (run) => {
    Object.assign(run.operator, { choose: async () => 'sessions' })
    return join(run)
  })
  expect(end, output).toBe('failure')
  expect(output).toContain("run raftcached config keep-id --add 'visitor:{hex:40}' on a member")
  expect(await found()).toBe(3)
})

test("a join stops if the cluster's list has no room for the machine's sessions", async () => {
  const { member, machine, found, join } = await boot(['rlflx:a', 'rlflx:b', 'rlflx:c'])
  await runModelCommand(member, async (run) => {
    const prefixes = Array.from({ length: 32 }, (_, index) => `site${index}:`)
    const cluster = accessByToken(run.io, (await serviceToken(run.host)) as Token)
    await changeEviction(cluster, { name: 'keep', how: 'replace', prefixes }, 10_000, () => {})
  })
  const { end, output } = await runModelCommand(machine, join)
  expect(end, output).toBe('failure')
  expect(output).toContain('a list has at most 32 prefixes')
  expect(await found()).toBe(3)
})

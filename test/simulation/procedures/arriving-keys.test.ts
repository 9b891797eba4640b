/** A machine joins with keys that the cluster does not keep yet. */
import { expect, test } from 'vitest'
import { changeEviction } from '../../../src/admin/change-eviction.ts'
import { keepArrivingKeys } from '../../../src/procedures/arrival-keys.ts'
import { MEMCACHED } from '../../../src/procedures/names.ts'
import { serviceAccess } from '../../../src/procedures/service.ts'
import { takeOver } from '../../../src/procedures/takeover.ts'
import { ALL_KEYS, type ListName } from '../../../src/protocol/cluster/eviction-settings.ts'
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

async function setList(machine: ModelMachine, name: ListName, prefixes: string[]): Promise<void> {
  const { end, output } = await runModelCommand(machine, async (run) => {
    const cluster = await serviceAccess(run)
    await changeEviction(cluster, { name, how: 'replace', prefixes }, 10_000, () => {})
  })
  expect(end, output).toBe('success')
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
  await setList(
    member,
    'keep',
    Array.from({ length: 32 }, (_, index) => `site${index}:`),
  )
  const { end, output } = await runModelCommand(machine, join)
  expect(end, output).toBe('failure')
  expect(output).toContain('a list has at most 32 prefixes')
  expect(await found()).toBe(3)
})

test.each<[ListName, string[]]>([
  ['except', ['app:cart:']],
  ['except', ['app:c']],
  ['exceptSuffix', [':items']],
  ['keep', [ALL_KEYS]],
])("the machine's list %s %j changes the class of no key of the cluster", async (name, list) => {
  const { member, machine, ask, join } = await boot([])
  await setList(member, 'keep', ['app:cart:'])
  await runModelCommand(machine, (run) => takeOver(run, { keep: ['app:'], yes: true }))
  await setList(machine, name, list)
  const { end, output } = await runModelCommand(machine, join)
  expect(end, output).toBe('success')
  await ask(['ms app:cart:1:items 1\r\nx', 'ms page 1\r\nx', 'flush_all'])
  expect(await ask(['mg app:cart:1:items', 'mg page']), output).toMatch(/^HD\s+EN/)
})

test('a join adds no first entry to a cluster whose keys all survive an outage', async () => {
  const added: string[] = []
  const warnings: string[] = []
  const operator = { say: added.push.bind(added), warn: warnings.push.bind(warnings) }
  const keys = { lists: { evict: [ALL_KEYS], keep: [] }, isVolatile: false, missed: [] }
  const own = { evict: [ALL_KEYS], keep: ['cart:'] }
  await keepArrivingKeys(operator as never, null as never, { ...keys, own })
  expect(added).toEqual([])
  expect(warnings).toEqual([expect.stringContaining('raftcached config keep --add cart:')])
})

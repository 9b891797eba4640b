/** A machine that joins in place of a member, or from its image. */
import { expect, test } from 'vitest'
import { CHECK_MS } from '../../../src/protocol/cluster/tunnel.ts'
import { World } from '../harness/environment/world.ts'
import { runModelCommand } from '../harness/procedures/command.ts'
import { bootScenario, procedureNamed, tokenAt } from '../harness/procedures/setup.ts'
import { MachineUsers } from '../harness/procedures/users.ts'
import { ModelMachine } from '../harness/service-host/machine.ts'

test('join adds a copy that has stayed out of the cluster, and sets its data aside', async () => {
  const world = new World(1)
  const machines = await bootScenario(world, { procedure: 'join', from: 'follower', otherCount: 2 })
  const [member, , original] = machines as [ModelMachine, ModelMachine, ModelMachine]
  await world.runFor(5_000)
  const copy = new ModelMachine(member.network, '10.0.0.9', {
    ...original.image,
    machineId: 'copy',
  })
  await world.runFor(10_000)
  expect(member.server.replica?.raft.config.members).toHaveLength(3)
  const { end, output } = await runModelCommand(copy, procedureNamed('join', member))
  expect(end, output).toBe('success')
  expect(output).toContain('/before-join-')
  expect(tokenAt(copy)?.members).toHaveLength(4)
})

test('the clients of a machine that replaces a dead member do not wait for that member', async () => {
  const world = new World(1)
  const machines = await bootScenario(world, {
    procedure: 'join',
    from: 'memcached',
    otherCount: 3,
  })
  await world.runFor(10_000)
  const joiner = machines.pop() as ModelMachine
  const dead = machines.find(({ server }) => server.replica?.raft.role === 'follower')
  dead?.reboot(1e9)
  await world.runFor(10_000)
  const users = new MachineUsers(joiner, false)
  let [isDone, longestMs] = [false, 0]
  const browse = async () => {
    while (!isDone) {
      const startMs = world.nowMs
      await users.probe()
      longestMs = Math.max(longestMs, world.nowMs - startMs)
    }
  }
  void browse()
  const member = machines.find((machine) => machine !== dead) as ModelMachine
  const { end, output } = await runModelCommand(joiner, procedureNamed('join', member))
  isDone = true
  expect(end, output).toBe('success')
  expect(longestMs).toBeLessThan(CHECK_MS)
})

/** A machine that boots from the image of a member. */
import { expect, test } from 'vitest'
import { World } from '../harness/environment/world.ts'
import { runModelCommand } from '../harness/procedures/command.ts'
import { bootScenario, procedureNamed, tokenAt } from '../harness/procedures/setup.ts'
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

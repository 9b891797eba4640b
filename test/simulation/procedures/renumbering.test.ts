/** `invite` and `join` reunite a cluster whose addresses have all changed. */
import { expect, test } from 'vitest'
import { stopService } from '../../../src/procedures/service.ts'
import { SimNetwork } from '../harness/environment/network.ts'
import { World } from '../harness/environment/world.ts'
import { runModelCommand } from '../harness/procedures/command.ts'
import { bootScenario, procedureNamed, tokenAt } from '../harness/procedures/setup.ts'
import { ModelMachine } from '../harness/service-host/machine.ts'

/** Of two machines, the first is the sole voter. */
test.each([
  { count: 3, inviterAt: 0, isStopped: false },
  { count: 3, inviterAt: 1, isStopped: true, address: { sip: '10.0.1.2', sport: 6_101 } },
  { count: 2, inviterAt: 0, isStopped: true },
  { count: 2, inviterAt: 1, isStopped: false },
  { count: 4, inviterAt: 3, isStopped: true },
])(
  'a renumbered cluster keeps its members: %j',
  async ({ count, inviterAt, isStopped, address }) => {
    const before = await bootScenario(new World(1), {
      procedure: 'join',
      from: 'follower',
      otherCount: count - 1,
    })
    const world = new World(2)
    await world.runUntil(60_000)
    const network = new SimNetwork(world)
    const machines = before.map(
      ({ image }, at) => new ModelMachine(network, `10.0.1.${at + 1}`, image),
    )
    const run = async (...args: Parameters<typeof runModelCommand>): Promise<void> => {
      const { end, output } = await runModelCommand(...args)
      expect(end, output).toBe('success')
    }

    const inviter = machines[inviterAt] as ModelMachine
    await run(inviter, procedureNamed('invite', inviter, address))
    for (const machine of machines.filter((each) => each !== inviter)) {
      if (isStopped) await run(machine, ({ host }) => stopService(host))
      await run(machine, procedureNamed('join', inviter))
    }

    await world.runFor(2_000)
    await run(inviter, procedureNamed('invite', inviter))
    const membersAt = (machine: ModelMachine): string[] | undefined =>
      tokenAt(machine)
        ?.members.map(({ id, sip }) => `${id} ${sip}`)
        .sort()
    const expected = membersAt(before.at(-1) as ModelMachine)?.map((text) =>
      text.replace('10.0.0.', '10.0.1.'),
    )
    expect(membersAt(inviter)).toEqual(expected)
  },
)

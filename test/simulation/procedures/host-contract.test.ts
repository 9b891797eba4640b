/** The model passes the contract that systemd passes in test/compat/package/host-contract.test.ts. */
import { test } from 'vitest'
import { SimNetwork } from '../harness/environment/network.ts'
import { World } from '../harness/environment/world.ts'
import { completeIn } from '../harness/service-host/complete.ts'
import { checkContractCase, HOST_CONTRACT } from '../harness/service-host/contract.ts'
import { ModelMachine } from '../harness/service-host/machine.ts'

const world = new World(1)
const machine = new ModelMachine(new SimNetwork(world), '10.0.0.1')

for (const each of HOST_CONTRACT) {
  test(each.title, async () => {
    if (each.isAfterReboot) machine.reboot(0)
    await world.runFor(1)
    const process = machine.spawn()
    await completeIn(world, each.title, () => checkContractCase(each, machine.hostOf(process)))
    process.exit()
  })
}

/** systemd passes the contract that its model passes in test/simulation/procedures/host-contract.test.ts. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'rolldown'
import { afterAll, beforeAll, describe, test } from 'vitest'
import { HOST_CONTRACT } from '../../simulation/harness/service-host/contract.ts'
import { makeDirectory } from '../../support/processes.ts'
import { buildPackages } from './build.ts'
import { Container } from './container.ts'
import { canBootWith } from './debian.ts'

const INSTALLATION = '/usr/lib/raftcached'
/** In the installation, so that it finds the package's dependencies. */
const PROGRAM = `${INSTALLATION}/contract.mjs`

describe.skipIf(!canBootWith('systemd-nspawn'))('systemd', () => {
  const directory = makeDirectory()
  const machine = new Container(directory)

  beforeAll(async () => {
    const { deb } = await buildPackages()
    await machine.build([deb])
    await machine.start()
    await machine.run('dpkg -i /root/raftcached_*.deb')
    await build({
      input: join(import.meta.dirname, 'host-contract-main.ts'),
      platform: 'node',
      external: ['fs-native-extensions'],
      output: { file: join(machine.root, PROGRAM), codeSplitting: false },
    })
  }, 1_200_000)

  afterAll(async () => {
    await machine.kill()
    rmSync(directory, { recursive: true })
  })

  for (const [index, { title, isAfterReboot }] of HOST_CONTRACT.entries()) {
    test(title, async () => {
      if (isAfterReboot) await machine.reboot()
      await machine.run(`${INSTALLATION}/libexec/node ${PROGRAM} ${index}`)
    })
  }
})

/** The guides add TLS and users to running servers, and no request of an application fails. */
import { describe, test } from 'vitest'
import { blocksIn } from '../../support/docs/pages.ts'
import { sectionOf } from '../../support/docs/sections.ts'
import { stepsIn } from '../../support/docs/transcripts.ts'
import {
  addSettings,
  canCreateMachines,
  DEPLOYMENTS,
  GUIDE_TIMEOUT,
  onEachMachine,
  runOnMachines,
} from './web-machines.ts'

const SERVE = 'serve --keep shop: --cache-mode --when-full evict'

const backUpWith = (settings: string): string =>
  `${settings.trim().replaceAll('/etc/raftcached', '$ETC')} raftcached backup --to backups`

const expectRefusal = (reason: string): string =>
  `printf 'get key\\r\\n' | nc -N 127.0.0.1 11211 | grep ${reason}`

describe.skipIf(!canCreateMachines()).each(DEPLOYMENTS)('$kind', ({ machines }) => {
  test('gets TLS', GUIDE_TIMEOUT, async () => {
    const section = sectionOf('guides/secure', 'Add TLS')
    const [install = '', restart = '', requireTls = ''] = blocksIn('sh manual', section)
    const [serverSettings = '', backupSettings = ''] = blocksIn('ini', section)
    await runOnMachines(machines, [
      SERVE,
      ...stepsIn(section),
      'start_application',
      onEachMachine(install, addSettings('serve.env', serverSettings), restart),
      'stop_application',
      'start_application --tls-ca cert.pem',
      onEachMachine(requireTls, expectRefusal('TLS')),
      'stop_application',
      backUpWith(backupSettings),
      'curl --fail --cacert cert.pem https://127.0.0.1:12211/readyz',
    ])
  })

  test('gets users', GUIDE_TIMEOUT, async () => {
    const section = sectionOf('guides/secure', 'Require a login')
    const [preparation = '', rollout = ''] = section.split('### 2.')
    const [install = '', restart = ''] = blocksIn('sh manual', rollout)
    const [serverSettings = '', backupSettings = ''] = blocksIn('ini', section)
    await runOnMachines(machines, [
      SERVE,
      ...stepsIn(preparation),
      "(umask 077; echo 'shop:example shop password' > login)",
      'start_application --auth-file login',
      onEachMachine(
        install,
        addSettings('serve.env', serverSettings),
        restart,
        expectRefusal('unauthenticated'),
      ),
      'stop_application',
      'raftcached client set shop:42 alice --auth-file login',
      'raftcached client set price:1 0 --auth-file login 2>&1 | grep "access denied"',
      backUpWith(backupSettings),
    ])
  })
})

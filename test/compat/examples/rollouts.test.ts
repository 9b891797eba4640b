/** The guides add TLS and users to running servers, and no request of an application fails. */
import { describe, test } from 'vitest'
import { blocksIn } from '../../support/docs/pages.ts'
import { stepsIn } from '../../support/docs/transcripts.ts'
import {
  addSettings,
  canCreateMachines,
  DEPLOYMENTS,
  GUIDE_TIMEOUT,
  onEachMachine,
  runOnMachines,
  sectionOf,
} from './web-machines.ts'

const SERVE = 'serve --keep sessions/ --cache-mode --when-full evict'

const backUpWith = (settings: string): string =>
  `${settings.trim().replaceAll('/etc/raftcached', '$ETC')} raftcached backup --to backups`

const expectRefusal = (reason: string): string =>
  `printf 'get key\\r\\n' | nc -N 127.0.0.1 11211 | grep ${reason}`

describe.skipIf(!canCreateMachines()).each(DEPLOYMENTS)('$kind', ({ machines }) => {
  test('gets TLS', GUIDE_TIMEOUT, async () => {
    const [createCertificate = ''] = stepsIn(
      sectionOf('enable-tls', 'Try it with a self-signed certificate'),
    )
    const section = sectionOf('enable-tls', 'Add TLS to a running cluster')
    const [install = '', restart = '', requireTls = ''] = blocksIn('sh manual', section)
    const [serverSettings = '', backupSettings = ''] = blocksIn('ini', section)
    await runOnMachines(machines, [
      SERVE,
      createCertificate,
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
    const [createLogin = '', ...requests] = stepsIn(sectionOf('manage-users', 'Log in'))
    const section = sectionOf('manage-users', 'Add users to a running cluster')
    const [install = '', restart = ''] = blocksIn('sh manual', section)
    const [serverSettings = '', backupSettings = ''] = blocksIn('ini', section)
    await runOnMachines(machines, [
      SERVE,
      ...stepsIn(sectionOf('manage-users', 'Create users')),
      createLogin,
      'start_application --auth-file login',
      ...stepsIn(section),
      onEachMachine(
        install,
        addSettings('serve.env', serverSettings),
        restart,
        expectRefusal('unauthenticated'),
      ),
      'stop_application',
      ...requests,
      backUpWith(backupSettings),
    ])
  })
})

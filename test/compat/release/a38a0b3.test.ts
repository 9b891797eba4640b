/** The data, the backup and the interfaces of release a38a0b3 still work. */
import { test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { startRealMemcached } from '../copy/servers.ts'
import { command } from './files.ts'
import { expectBackupRestores, StoredCluster } from './stored-cluster.ts'

const TEST_MS = 180_000
const START_MS = 60_000
/** The ports that the script gives to memcached and to `raftcached serve --check`. */
const PORTS = { memcached: 11411, check: 11511 }

test(
  'a cluster with exceptions and a volatile cache that were killed keep their items and answer as before',
  async () => {
    const stored = await StoredCluster.start('a38a0b3', 3)
    const status = () => command('store', 'status', '--wait', '--lb', stored.balancer)
    await eventually('a healthy cluster', status, START_MS)
    const standalone = await stored.startStandalone('-m', '8', '--volatile-cache')
    await stored.expectItems(standalone)
    const memcached = await startRealMemcached()
    await stored.expectInterfaces(standalone, [
      [PORTS.memcached, memcached.port],
      [PORTS.check, standalone.port + 2],
    ])
  },
  TEST_MS,
)

test('a backup of a volatile cache restores with all of its kept items', () =>
  expectBackupRestores('a38a0b3', 'serve'))

/** The data, the backup, the program and the interfaces of release d31fd55 still work. */
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { ROOT, readRelease, releaseFile, run } from './files.ts'
import { hasThreeShards, MIGRATION_MS } from './resharding.ts'
import { expectBackupRestores, StoredCluster } from './stored-cluster.ts'

const TEST_MS = 180_000

test(
  'a cluster and a standalone server that were killed keep their items and answer as before',
  async () => {
    const stored = await StoredCluster.start('d31fd55', 9)
    await eventually('three shards', () => hasThreeShards(stored.hport), MIGRATION_MS)
    const config = join(stored.cluster.directory, 'memcached.conf')
    const standalone = await stored.startStandalone('--config', config)
    await stored.expectItems(standalone)
    const program = [releaseFile('d31fd55/program.mjs'), ROOT, stored.balancer]
    expect((await run(process.execPath, program)).stdout).toBe(readRelease('d31fd55/program.txt'))
    await stored.expectInterfaces(standalone)
  },
  TEST_MS,
)

test('a backup of two shards restores with all of its items', () => expectBackupRestores('d31fd55'))

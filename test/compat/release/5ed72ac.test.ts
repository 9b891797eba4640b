/** The data, the backup, the program and the interfaces of release 5ed72ac still work. */
import { expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { command, ROOT, readRelease, releaseFile, run } from './files.ts'
import { expectBackupRestores, StoredCluster } from './stored-cluster.ts'

const TEST_MS = 180_000
const START_MS = 60_000

test(
  'a cluster in cache mode and a standalone server that were killed keep their items and answer as before',
  async () => {
    const stored = await StoredCluster.start('5ed72ac', 6)
    const status = () => command('store', 'status', '--wait', '--lb', stored.balancer)
    await eventually('two healthy shards', status, START_MS)
    const standalone = await stored.startStandalone('-m', '2')
    await stored.expectItems(standalone)
    await stored.expectInterfaces(standalone)
  },
  TEST_MS,
)

test('a program with an embedded server prints what it printed for the release', async () => {
  const program = [releaseFile('5ed72ac/program.mjs'), ROOT]
  expect((await run(process.execPath, program)).stdout).toBe(readRelease('5ed72ac/program.txt'))
})

test('a backup of two shards restores with all of its items', () => expectBackupRestores('5ed72ac'))

/** Which value of `reads` an `invite` leaves, as real processes. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import type { ServerProcess } from '../support/cluster.ts'
import { stopAfterTest } from '../support/fixtures.ts'
import { runCli } from '../support/run-cli.ts'
import { TestTokenCluster, tokenOf } from '../support/token-cluster.ts'

const SUITABLE = ['--cache-mode', '--keep', 'session:']

let cluster: TestTokenCluster
let first: ServerProcess
beforeEach(async () => {
  cluster = stopAfterTest(new TestTokenCluster())
  first = await cluster.addServer()
})

async function readsAfterInvite(): Promise<string | null | undefined> {
  await cluster.invite(first)
  return (await cluster.statusAt(first)).reads
}

async function restartAlone(): Promise<void> {
  await cluster.killServer(first, 'SIGTERM')
  await cluster.startAlone(SUITABLE)
}

test('a new cluster reads without clocks', async () => {
  await cluster.startAlone(SUITABLE)
  expect(await readsAfterInvite()).toBe('quorum')
})

test('a chosen cache-lease outlasts a restart, and a restore', async () => {
  const reads = 'cache-lease'
  await cluster.startAlone(SUITABLE)
  await cluster.runAt(first, 'config', 'reads', reads)
  await restartAlone()
  const backup = join(cluster.directory, 'backup')
  await cluster.runAt(first, 'backup', backup)
  expect(await readsAfterInvite()).toBe(reads)

  await cluster.killServer(first)
  for (const path of [first.directory, tokenOf(first)]) rmSync(path, { recursive: true })
  await runCli('store', ['restore', backup, '--data', first.directory])
  await cluster.startAlone(SUITABLE)
  expect(await readsAfterInvite()).toBe(reads)
})

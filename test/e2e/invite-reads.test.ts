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

test.each([
  ['--cache-mode --keep session:', 'cache-lease'],
  ['--cache-mode --keep-id {hex:64}', 'cache-lease'],
  ['--volatile-cache --keep session:', 'cache-lease'],
  ['--persist-sessions --keep session:', 'quorum'],
  ['--keep session:', 'quorum'],
  ['--cache-mode', 'quorum'],
])('a server with %s starts its cluster with %s', async (flags, reads) => {
  await cluster.startAlone(flags.split(' '))
  expect(await readsAfterInvite()).toBe(reads)
})

test.each(['quorum', 'lease'])('a chosen %s outlasts a restart, and a restore', async (reads) => {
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

test('an existing cluster keeps its read mode, even once its other member has left', async () => {
  const second = await cluster.addServer()
  await cluster.startAlone(['--cache-mode'])
  await cluster.grow()
  await cluster.runAt(first, 'config', 'keep', 'session:')
  expect(await readsAfterInvite()).toBe('quorum')
  await cluster.leave(second)
  expect(await readsAfterInvite()).toBe('quorum')
  await restartAlone()
  expect(await readsAfterInvite()).toBe('quorum')
})

/** The copy and the switch of a takeover, with 100,000 sessions, at full speed and without systemd. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { expect, onTestFinished } from 'vitest'
import { createRun } from '../../../bin/lib/terminal-operator.ts'
import { awaitMemcached } from '../../../src/procedures/memcached.ts'
import { reportSwitch, switchServers } from '../../../src/procedures/switch.ts'
import { survivingKeysOf, Transfer } from '../../../src/procedures/transfer.ts'
import { startStandalone } from '../../support/fixtures.ts'
import { longTest } from '../../support/long.ts'
import { kill } from '../../support/processes.ts'

const SESSION_COUNT = 100_000
const BATCH_COUNT = 1_000

longTest('no session from before the reported window is lost', async ({ skip }) => {
  skip(spawnSync('memcached', ['-V']).status !== 0, 'memcached is not installed')
  const served = await startStandalone(
    '-m',
    '256',
    '--keep',
    '_session_id:',
    '--cache-mode',
    '--volatile-cache',
  )
  const address = { host: '127.0.0.1', port: served.port + 2 }
  const flags = ['-u', 'root', '-m', '256', '-l', address.host, '-p', `${address.port}`]
  const memcached: ChildProcess = spawn('memcached', flags)
  onTestFinished(() => kill(memcached))
  const run = createRun()
  onTestFinished(() => run.closeAll())

  const application = run.memcachedAt(address)
  await awaitMemcached(run.io, application)
  const acknowledgedMs = new Map<string, number>()
  const write = async (count: number) => {
    const keys = Array.from({ length: count }, (_, at) => `_session_id:${acknowledgedMs.size + at}`)
    const item = { kind: 'store', value: Buffer.alloc(500), flags: 0, exptime: 3_600 } as const
    await application.ask(keys.map((key) => ({ ...item, key })))
    for (const key of keys) acknowledgedMs.set(key, Date.now())
  }
  while (acknowledgedMs.size < SESSION_COUNT) await write(BATCH_COUNT)
  const writing = (async () => {
    for (;;) await write(5).then(() => new Promise((resolve) => setTimeout(resolve, 10)))
  })().catch(() => {})

  const target = run.storeAt({ ...address, port: served.port })
  const sides = {
    source: run.memcachedAt(address),
    target,
    selection: await survivingKeysOf(run, target),
    statePath: `${served.directory}/copy/state`,
  }
  const transfer = await Transfer.start(run, sides)
  await transfer.assertComplete()
  const times = await switchServers(
    run,
    transfer,
    () => kill(memcached),
    async () => {},
  )
  const loss = { lossFromMs: times.lastPassMs, lossToMs: times.closedMs }
  reportSwitch(run, { procedure: 'takeover', origin: 'memcached', ...loss }, times)
  await writing

  await target.list([''], ({ key }) => acknowledgedMs.delete(key))
  expect([...acknowledgedMs].filter(([, atMs]) => atMs < times.lastPassMs)).toEqual([])
})

/** The copy and the switch of a takeover, with 100,000 sessions, at full speed and without systemd. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { expect, onTestFinished } from 'vitest'
import { awaitMemcached, memcachedAt } from '../../../bin/store/takeover/memcached.ts'
import { storeAt, survivingKeysOf } from '../../../bin/store/takeover/store.ts'
import type { Takeover } from '../../../bin/store/takeover/takeover.ts'
import { reportSwitch, Transfer } from '../../../bin/store/takeover/transfer.ts'
import { longTest } from '../../support/long.ts'
import { kill } from '../../support/processes.ts'
import { TestStandalone } from '../../support/standalone.ts'

const SESSION_COUNT = 100_000
const BATCH_COUNT = 1_000

longTest('no session from before the reported window is lost', async ({ skip }) => {
  skip(spawnSync('memcached', ['-V']).status !== 0, 'memcached is not installed')
  const served = await TestStandalone.prepare()
  onTestFinished(() => served.stop())
  await served.start('-m', '256', '--keep', '_session_id:', '--cache-mode', '--volatile-cache')
  const address = { host: '127.0.0.1', port: served.port + 2 }
  const flags = ['-u', 'root', '-m', '256', '-l', address.host, '-p', `${address.port}`]
  const memcached: ChildProcess = spawn('memcached', flags)
  onTestFinished(() => kill(memcached))
  const takeover = {
    signal: new AbortController().signal,
    defer: (cleanup: () => void) => onTestFinished(cleanup),
    makeDirectory: () => served.directory,
  } as unknown as Takeover

  const application = memcachedAt(takeover, address)
  await awaitMemcached(application)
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

  const target = storeAt(takeover, { ...address, port: served.port })
  const sides = {
    source: memcachedAt(takeover, address),
    target,
    selection: await survivingKeysOf(target),
  }
  const transfer = await Transfer.start(takeover, sides)
  await transfer.assertComplete()
  const times = await transfer.switchOver(
    () => kill(memcached),
    async () => {},
  )
  reportSwitch(times)
  await writing

  await target.list([''], ({ key }) => acknowledgedMs.delete(key))
  expect([...acknowledgedMs].filter(([, atMs]) => atMs < times.lastPassMs)).toEqual([])
})

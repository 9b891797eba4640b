/** A second server preloads a directory while the first still serves, as in an overlapping restart. */
import { rmSync } from 'node:fs'
import net from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import type { Disk } from '../../../../src/io/io.ts'
import { defaultsOf } from '../../../../src/options/table.ts'
import { BLOCK_SUMS } from '../../../../src/server/keystore/block-sums.ts'
import { type Preloaded, preload } from '../../../../src/server/replica/preload.ts'
import { standaloneRole, startServer } from '../../../../src/server/start.ts'
import { eventually } from '../../../support/eventually.ts'
import { freePorts } from '../../../support/ports.ts'
import { io, makeDirectory } from '../../../support/processes.ts'

const ID = '3f9a1c7e5b2d48f6a0c4e8b1d7f35a92'
const DURABLE = { keep: ['s:'] }
const PERSISTING = { ...DURABLE, persistSessions: true }

function useDirectory(): string {
  const directory = makeDirectory()
  onTestFinished(() => rmSync(directory, { recursive: true }))
  return directory
}

async function start(directory: string, given: object, preloaded?: Preloaded, disk = io.disk) {
  const client = { host: '127.0.0.1', port: await freePorts(1) }
  const ignore = () => {}
  const server = await startServer(defaultsOf('serve'), {
    ...standaloneRole(client, given),
    io: { ...io, disk },
    client,
    directory,
    preloaded,
    version: 'test',
    logger: { info: ignore, warn: ignore, error: ignore },
    onLeave: ignore,
    onFailure: (error) => expect.unreachable(error.message),
  })
  onTestFinished(() => server.stop())
  const ask = (lines: string) => text(net.connect(client).end(lines))
  return {
    server,
    ask,
    store: (...keys: string[]) => ask(keys.map((key) => `set ${key} 0 0 1\r\nx\r\n`).join('')),
    present: async (...keys: string[]) =>
      (await ask(`get ${keys.join(' ')}\r\n`)).match(/(?<=^VALUE )\S+/gm),
  }
}

test.each([
  ['is used while the snapshot is the same', true],
  ['is dropped after another snapshot', false],
])('a preload %s, and no later write is lost', async (_, isUsed) => {
  const directory = useDirectory()
  const old = await start(directory, DURABLE)
  await old.store('s:early', 's:deleted')
  await old.server.replica?.checkpoint()
  const preloaded = await preload(io, directory, false)
  await old.store('s:late')
  await old.ask('delete s:deleted\r\n')
  if (isUsed) old.server.replica?.skipLastFiles()
  await old.server.stop()
  const next = await start(directory, DURABLE, preloaded)
  expect(await next.present('s:early', 's:deleted', 's:late')).toEqual(['s:early', 's:late'])
  expect(next.server.replica?.machine === preloaded?.machine).toBe(isUsed)
  // Nothing would free the memory of a second store.
  expect(next.server.replica?.machine.items === preloaded?.machine.items).toBe(true)
})

test('a preload of another cluster is dropped', async () => {
  const directories = [useDirectory(), useDirectory()] as const
  for (const [at, directory] of directories.entries()) {
    const { server, store } = await start(directory, DURABLE)
    await store(`s:${at}`)
    await server.stop()
  }
  const next = await start(directories[1], DURABLE, await preload(io, directories[0], false))
  expect(await next.present('s:0', 's:1')).toEqual(['s:1'])
})

test.each([
  ['before', ['page'], []],
  ['after', [], ['page']],
])('a cached item that was logged %s the preload is removed', async (_, early, late) => {
  const directory = useDirectory()
  const old = await start(directory, DURABLE)
  await old.store('s:1', ID, ...early)
  await old.server.replica?.checkpoint()
  const preloaded = await preload(io, directory, true)
  await old.store(...late)
  old.server.replica?.skipLastFiles()
  await old.server.stop()
  const next = await start(directory, PERSISTING, preloaded)
  expect(next.server.replica?.machine).toBe(preloaded?.machine)
  expect(await next.present('s:1', ID, 'page')).toEqual(['s:1', ID])
})

test('a checkpoint fails instead of waiting for a full disk', async () => {
  let isFull = false
  const open: Disk['open'] = async (...args) => {
    const file = await io.disk.open(...args)
    const write = file.write.bind(file)
    const noSpace = Object.assign(new Error('no space'), { code: 'ENOSPC' })
    file.write = (...parts) => (isFull ? Promise.reject(noSpace) : write(...parts))
    return file
  }
  const { server, store } = await start(useDirectory(), DURABLE, undefined, { ...io.disk, open })
  isFull = true
  store('s:1').catch(() => {})
  await eventually('the full disk', () => server.replica?.info.isDiskBlocked)
  const ended = Promise.race([server.replica?.checkpoint(), sleep(2_000)])
  await expect(ended).rejects.toThrow('disk is full')
})

test('a checkpoint succeeds while an earlier snapshot is being completed', async () => {
  let isCompleting = false
  const rename: Disk['rename'] = async (from, to) => {
    isCompleting = to.endsWith(BLOCK_SUMS)
    if (isCompleting) await sleep(500)
    return io.disk.rename(from, to)
  }
  const { server, store } = await start(useDirectory(), DURABLE, undefined, { ...io.disk, rename })
  server.replica?.keystore.begin()
  await eventually('the last step of the snapshot', () => isCompleting)
  await store('s:1')
  await server.replica?.checkpoint()
})

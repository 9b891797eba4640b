/** Another directory takes the place of a running server's, as when a disk is mounted late. */
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { expect, test } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { startStandalone } from '../support/fixtures.ts'
import { keysOf, missingItems, storeItems } from '../support/items.ts'

const FLAGS = ['--keep', 'session:', '--cache-mode']
const SESSIONS = keysOf('session:', 20)

function checksumsIn(directory: string) {
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => join(directory, name))
    .filter((path) => statSync(path).isFile())
  return Object.fromEntries(paths.map((path) => [path, crc32(readFileSync(path))]))
}

test('a server that stops at once leaves the other directory unchanged', async () => {
  const served = await startStandalone(...FLAGS)
  const { data, port } = served
  await storeItems(port, SESSIONS)
  await served.kill('SIGTERM')
  const before = checksumsIn(data)
  renameSync(data, `${data}.disk`)

  await served.start(...FLAGS)
  await storeItems(port, ['session:meanwhile'])
  renameSync(data, `${data}.hidden`)
  renameSync(`${data}.disk`, data)
  await served.kill('SIGTERM')
  expect(checksumsIn(data)).toEqual(before)

  await served.start(...FLAGS)
  expect(await missingItems(port, SESSIONS)).toEqual([])
})

test('a server whose write has failed marks the cache as stale in a copy of its directory', async () => {
  const served = await startStandalone(...FLAGS)
  const { data, port } = served
  await storeItems(port, [...SESSIONS, 'page'])
  const client = await served.connect()
  cpSync(data, `${data}.copy`, { recursive: true })
  // Directories with these names fail the snapshot of a backup, and every later probe of the disk.
  for (const name of ['keystore.tmp', 'probe.tmp']) mkdirSync(join(data, 'groups/0', name))
  await client.request('backup\r\n')
  client.close()
  await eventually('the failure', async () => served.log.includes('the disk has failed'))
  renameSync(data, `${data}.failed`)
  renameSync(`${data}.copy`, data)
  await eventually('the return', async () => served.log.includes('the data directory is back'))
  await served.kill()

  await served.start(...FLAGS)
  expect(await missingItems(port, [...SESSIONS, 'page'])).toEqual(['page'])
})

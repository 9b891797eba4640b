import fs from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { createNodeIo } from '../../../src/io/node-js.ts'
import { testDirectory } from '../../support/directories.ts'

const { disk } = createNodeIo()

async function locked() {
  const data = join(testDirectory(), 'data')
  fs.mkdirSync(data)
  const lock = (await disk.lock(`${data}/lock`)) ?? expect.unreachable()
  onTestFinished(() => lock.release())
  const replace = () => {
    fs.renameSync(data, `${data}.old`)
    fs.mkdirSync(data)
    for (const name of ['lock', 'file']) fs.writeFileSync(join(data, name), 'theirs')
  }
  return { data, lock, replace }
}

async function expectWritable(directory: string) {
  await (await disk.open(`${directory}/new`, { create: true })).close()
  expect(fs.readdirSync(directory)).toContain('new')
}

test('a directory that has replaced the locked directory can only be read', async () => {
  const { data, replace } = await locked()
  replace()
  const changes = [
    () => disk.open(`${data}/file`, { create: true }),
    () => disk.open(`${data}/file`, { create: false }),
    () => disk.rename(`${data}/lock`, `${data}/file`),
    () => disk.remove(`${data}/file`),
    () => disk.makeDirectory(`${data}/groups/0`),
  ]
  for (const change of changes) await expect(change()).rejects.toMatchObject({ code: 'ENOENT' })
  expect(await disk.list(data)).toEqual(['file', 'lock'])
  expect(`${await disk.readFile(`${data}/file`)}`).toBe('theirs')
  await expectWritable(`${data}.old`)
})

test('changes resume when the locked directory is back', async () => {
  const { data, replace } = await locked()
  replace()
  fs.rmSync(data, { recursive: true })
  fs.renameSync(`${data}.old`, data)
  await expectWritable(data)
})

test('changes resume when the files are back in a new directory', async () => {
  const { data, replace } = await locked()
  replace()
  fs.renameSync(`${data}.old/lock`, `${data}/lock`)
  await expectWritable(data)
})

test('a deleted lock file prevents no change', async () => {
  const { data } = await locked()
  fs.rmSync(`${data}/lock`)
  await expectWritable(data)
})

test.each(['adoption', 'release'])('the other directory is writable after the %s', async (step) => {
  const { data, lock, replace } = await locked()
  replace()
  await (step === 'adoption' ? disk.adoptDirectory(data) : lock.release())
  await expectWritable(data)
})

import { statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { expect, test } from 'vitest'
import {
  addKey,
  readKeyFile,
  readTokenFile,
  writeTokenFile,
} from '../../../../../bin/lib/credentials/key-file.ts'
import { readTokenInput } from '../../../../../bin/store/machines/token-input.ts'
import { encodeToken } from '../../../../../src/protocol/cluster/token.ts'
import { testDirectory } from '../../../../support/directories.ts'
import { io } from '../../../../support/processes.ts'

const KEY = '5f0c9e1d7b3a48c2a6e4d8f1903b7c25'.repeat(2)
const TOKEN = { cluster: '52601f00', key: KEY, members: [{ id: 'a', sip: 'web1', sport: 6001 }] }
const RENEWED = { ...TOKEN, members: [{ id: 'b', sip: 'web2', sport: 6001 }] }
const TEXT = encodeToken(TOKEN)

function fileWith(contents?: string | Buffer): string {
  const directory = testDirectory()
  const path = join(directory, 'token')
  if (contents !== undefined) writeFileSync(path, contents)
  return path
}

test.each([
  ['without a line break', TEXT],
  ['by Notepad, with a comment', `\ufeff# production\r\n\r\n ${TEXT} \r\n`],
  ['by PowerShell', Buffer.from(`\ufeff${TEXT}\r\n`, 'utf16le')],
  ['in quotes', `"${TEXT}"\n`],
  ['by a word processor', `\u200b“${TEXT}”\u00a0\n`],
  ['in big-endian UTF-16', Buffer.from(`\ufeff${TEXT}\r\n`, 'utf16le').swap16()],
  ['with the messages of invite', `The cluster has 1 machine.\n${TEXT}\nNext: join\n`],
  ['wrapped by a terminal', TEXT.replace(/.{50}/g, '$&\n')],
])('a token that was saved %s can be read, rotated and renewed', async (_, contents) => {
  const path = fileWith(contents)
  expect(await readTokenFile(io.disk, path)).toEqual(TOKEN)
  expect(await readKeyFile(io.disk, path)).toEqual([KEY])
  expect(await readTokenInput(Readable.from([Buffer.from(contents)]), () => {})).toEqual(TOKEN)
  await addKey(io, path)
  const keys = await readKeyFile(io.disk, path)
  expect(keys).toEqual([KEY, expect.any(String)])
  await writeTokenFile(io.disk, path, RENEWED)
  expect(await readTokenFile(io.disk, path)).toEqual(RENEWED)
  expect(await readKeyFile(io.disk, path)).toEqual(keys)
})

test("after a rotation, the token's own key is void", async () => {
  const key = `${KEY}2`
  const path = fileWith(`${TEXT}\n${key}\n`)
  expect(await readKeyFile(io.disk, path)).toEqual([key])
  expect(await readTokenFile(io.disk, path)).toEqual({ ...TOKEN, key })
})

test.each([
  ['a stray line', 'Connection to web1 closed.', 'line 2 is neither'],
  [
    'a line that passes for a key',
    'https://wiki.example/operations/sessions',
    "line 2 replaces the token's key",
  ],
  ['a command with the token', `sudo raftcached join ${TEXT}`, 'line 2 is neither'],
  ['a second token', encodeToken(RENEWED), 'line 2 has a second token'],
  [
    'a second, wrapped token',
    encodeToken(RENEWED).replace(/.{50}/g, '$&\n'),
    'line 2 has a second token',
  ],
])('%s gets a warning, in a file and in a pipe that stays open', async (_, line, warning) => {
  const [text, pipe] = [`${TEXT}\n${line}\n`, new PassThrough()]
  const warnings: string[] = []
  const warn = (each: string) => void warnings.push(each)
  pipe.write(text)
  expect((await readTokenFile(io.disk, fileWith(text), warn)).members).toEqual(TOKEN.members)
  expect(await readTokenInput(pipe, warn)).toEqual(TOKEN)
  expect(warnings).toEqual([
    expect.stringContaining(warning),
    expect.stringContaining('first token'),
  ])
})

test('a piped token may follow a comment in Latin-1, but UTF-16 needs its mark', async () => {
  const read = (bytes: Buffer) => readTokenInput(Readable.from([bytes]), () => {})
  expect(await read(Buffer.from(`# für web2\n${TEXT}\n`, 'latin1'))).toEqual(TOKEN)
  await expect(read(Buffer.from(TEXT, 'utf16le'))).rejects.toThrow('is not text in UTF-8')
})

test("a damaged key does not bring the token's retired key back", async () => {
  await expect(readKeyFile(io.disk, fileWith(`${TEXT}\n${KEY}2 # new\n`))).rejects.toThrow(
    'not a key',
  )
})

test('only its owner can read a new file', async () => {
  const path = fileWith()
  await writeTokenFile(io.disk, path, TOKEN)
  expect(statSync(path).mode & 0o777).toBe(0o600)
})

test('no error quotes the token, even if it is given in place of a path', async () => {
  for (const [path, why] of [
    [fileWith(TEXT.slice(0, -1)), 'incomplete'],
    [TEXT, 'save the token in a file'],
  ] as const) {
    const message = await readTokenFile(io.disk, path).catch(String)
    expect(message).toContain(why)
    expect(message).not.toContain(TEXT.slice(20, 40))
  }
})

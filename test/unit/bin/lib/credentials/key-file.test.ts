import { chmodSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { addKey, readKeyFile } from '../../../../../bin/lib/credentials/key-file.ts'
import {
  describeKeyMismatches,
  describePeerTransports,
} from '../../../../../src/admin/peer-security.ts'
import { parseKeyFile } from '../../../../../src/auth/key-lines.ts'
import { testDirectory } from '../../../../support/directories.ts'
import { io } from '../../../../support/processes.ts'

const KEY = '5f0c9e1d7b3a48c2a6e4d8f1903b7c25'
const parse = (text: string) => parseKeyFile(Buffer.from(text), 'keys')

test('a key is the same however its file was saved', () => {
  expect(parse(`\ufeff ${KEY}\t\r\n\r\n# the next one\r\n${KEY}2`)).toEqual([KEY, `${KEY}2`])
  expect(() => parse('# none\n')).toThrow('keys has no key')
  expect(() => parse(`${KEY}\nsecret`)).toThrow(/^keys: line 2 is not a key(?!.*secret)/)
})

test.each([
  ['='.repeat(40), 'a separator'],
  ['-=*+~_'.repeat(8), 'a separator'],
  ['=======keys-of-production-2026=======', 'a separator'],
  ['<paste-the-key-of-your-cluster-here>', 'a placeholder'],
  ['{{raftcached_production_cluster_key}}', 'a placeholder'],
  ['$RAFTCACHED_PRODUCTION_CLUSTER_KEY', 'a placeholder'],
  ['x'.repeat(64), 'not random'],
  ['01'.repeat(32), 'not random'],
])('%s is not a key', (line, why) => {
  expect(() => parse(`${line}\n${KEY}`)).toThrow(new RegExp(`^keys: line 1 is not a key: .*${why}`))
})

test.each([
  'q83vEjRWeJCrze8SNFZ4kA+/q83vEjRWeJCrzQ==',
  '3f2b8c1e-9d4a-4e7b-b6c5-0a1d2e3f4a5b',
  KEY.repeat(2),
  KEY.repeat(4),
  'correct-horse-battery-staple-and-more',
  '$k<9]~Tz!p2@Lq^7&vB*e4(Xm)8_Rw+1%',
])('%s is a key', (key) => {
  expect(parseKeyFile(Buffer.from(key), 'keys', expect.fail)).toEqual([key])
})

test.each([
  [`"${KEY}"`, 'quotation marks'],
  [`'${KEY}'`, 'quotation marks'],
  [`\`${KEY}\``, 'quotation marks'],
  [`\\"${KEY}\\"`, 'quotation marks'],
  [`"${KEY}",`, 'quotation marks'],
  [`KEY="${KEY}"`, 'quotation marks'],
  [`KEY=${KEY}${KEY}`, 'other text'],
  [`"${KEY}${KEY}`, 'other text'],
  [`${KEY}${KEY};`, 'other text'],
  [`${KEY}${KEY}\\n`, 'other text'],
])('%s stays the key that running clusters use, with a warning', (line, extra) => {
  const warnings: string[] = []
  expect(parseKeyFile(Buffer.from(line), 'keys', (text) => warnings.push(text))).toEqual([line])
  expect(warnings).toEqual([expect.stringContaining(`keys: line 1 has ${extra}`)])
  expect(warnings.join()).not.toContain(KEY)
})

test.each([
  [`“${KEY}”`, 'quotation marks'],
  [`key: "${KEY}"`, 'quotation marks'],
  [`${KEY}${KEY} # production`, 'other text'],
])('%s is refused with the cause', (line, extra) => {
  expect(() => parse(line)).toThrow(`line 1 is not a key: it has ${extra}`)
})

test('keygen appends to a key file, also through a link, and leaves other files unchanged', async () => {
  const directory = testDirectory()
  const [path, link] = [join(directory, 'keys'), join(directory, 'link')]
  const told = await addKey(io, path)
  const [first = ''] = await readKeyFile(io.disk, path)
  expect([statSync(path).mode & 0o777, told.includes(first)]).toEqual([0o600, false])
  chmodSync(path, 0o640)
  symlinkSync(path, link)
  await addKey(io, link)
  expect(await readKeyFile(io.disk, path)).toEqual([first, expect.not.stringContaining(first)])
  expect(statSync(path).mode & 0o777).toBe(0o640)
  writeFileSync(path, 'a letter')
  await expect(addKey(io, path)).rejects.toThrow('line 1 is not a key')
  expect(readFileSync(path, 'utf8')).toBe('a letter')
})

test('the status shows which keys each server has, and which servers are rejected as a result', () => {
  const gate = (name: string, keys: string[], acceptsPlain = keys.length === 0, dropped = {}) => {
    return { name, gate: { keys, acceptsPlain, dropped } }
  }
  const coming = [gate('a', ['k1'], true), gate('b', []), gate('c', [], true, { forged: 1_200 })]
  expect(describePeerTransports([gate('a', [])])).toEqual([])
  expect(describePeerTransports(coming)).toEqual([
    'cluster key k1, accepts plain too: a',
    'no cluster key: b, c',
    'dropped by c: 1,200 failing authentication',
  ])
  expect(describeKeyMismatches(coming)).toEqual([])
  expect(describeKeyMismatches([gate('a', ['k2', 'k1']), gate('b', ['k1'])])).toEqual([
    'traffic sent by a with key k2 is dropped by b: give all the same cluster key',
  ])
})

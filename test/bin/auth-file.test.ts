import { chmodSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { firstLogin, parseAuthFile } from '../../bin/auth-file.ts'
import { warningAbout } from '../../bin/secret-file.ts'
import { makeDirectory } from '../e2e/cluster.ts'

const parse = (text: string) => parseAuthFile(Buffer.from(text), 'users')

test('lines user:password; the password is all that follows', () => {
  const admin = { right: 'admin', prefix: '', isHashed: false }
  const logins = [
    { ...admin, name: 'anna', secret: 'secret' },
    { ...admin, name: 'bob', secret: 'with: colon and blanks ' },
  ]
  expect(parse('anna:secret\nbob:with: colon and blanks \n')).toEqual(logins)
  expect(parse('anna:secret\r\nbob:with: colon and blanks ')).toEqual(logins)
})

test('more users than memcached takes', () => {
  const lines = Array.from({ length: 100 }, (_, at) => `user${at}:${at}`)
  expect(parse(lines.join('\n'))).toHaveLength(100)
})

test.each([
  ['', 'users is empty: it needs a line user:password'],
  ['\n', 'users: line 1 is not user:password'],
  ['anna:secret\n\nbob:x\n', 'users: line 2 is not user:password'],
  ['anna:secret\nsecret', 'users: line 2 is not user:password'],
  [':secret', 'users: line 1 is not user:password'],
  ['anna:', 'users: line 1 is not user:password'],
  ['an na:secret', 'users: line 1 is not user:password'],
  ['anna:secret\nanna:other', 'users: line 2 names user anna again'],
  ['users 2\n', 'users has no user'],
  ['users 3\nanna admin * secret', 'begins with a line "users 2"'],
  ['users 2\nanna:secret', 'line 2 is not: a user'],
  ['users 2\nanna admin secret', 'line 2 is not: a user'],
  ['users 2\nanna secret * admin', 'the right is one of read, write, admin'],
  ['users 2\nanna write my secret', 'a prefix with one * at its end'],
  ['users 2\nanna write a*b* secret', 'a prefix with one * at its end'],
  ['users 2\nanna admin a* secret', 'it has no prefix'],
  ['users 2\nanna read * $scrypt$secret', 'has no whole $scrypt$ hash'],
  ['users 2\nanna read * $2y$10$secret', 'has no whole $scrypt$ hash'],
])('%j is refused, without the password in the message', (text, why) => {
  expect(() => parse(text)).toThrow(why)
  expect(() => parse(text)).not.toThrow(/secret/)
})

test('what is not UTF-8 is refused; what is, servers compare byte by byte', () => {
  const latin1 = Buffer.from('anna:p\xe4ss', 'latin1')
  expect(() => parseAuthFile(latin1, 'users')).toThrow('users is not text in UTF-8')
  const accounts = parse('änna:pässwörd')
  expect(accounts).toMatchObject([{ name: '\xc3\xa4nna', secret: 'p\xc3\xa4ssw\xc3\xb6rd' }])
  expect(firstLogin(accounts, 'users')).toEqual({ user: 'änna', password: 'pässwörd' })
})

test('a file that others can read is named in a warning', () => {
  const directory = makeDirectory()
  const path = join(directory, 'users')
  expect(warningAbout(path)).toBeNull() // who reads it says that it is missing
  writeFileSync(path, 'anna:secret')
  chmodSync(path, 0o644)
  expect(warningAbout(path)).toContain(path)
  chmodSync(path, 0o640) // a group may be made for this
  expect(warningAbout(path)).toBeNull()
  rmSync(directory, { recursive: true })
})

const HASH = `$scrypt$ln=15,r=8,p=1$${'a'.repeat(22)}$${'b'.repeat(43)}`

test('users with rights, as editors save them', () => {
  const text = `\ufeffusers 2 \r\n# who: why\r\n\r\nanna\tadmin\t*\t${HASH} \r\n  shop  write  a:b/*  two words`
  expect(parse(text)).toEqual([
    { name: 'anna', right: 'admin', prefix: '', secret: HASH, isHashed: true },
    { name: 'shop', right: 'write', prefix: 'a:b/', secret: 'two words', isHashed: false },
  ])
  expect(() => firstLogin(parse(text), 'users')).toThrow('users has only a hash')
})

test('without the first line a comment is a user, and a hash a password', () => {
  expect(parse(`#anna:${HASH}`)).toMatchObject([{ name: '#anna', secret: HASH, isHashed: false }])
})

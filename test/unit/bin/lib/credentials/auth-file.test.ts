import { execFileSync } from 'node:child_process'
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { firstLogin, parseAuthFile } from '../../../../../bin/lib/credentials/auth-file.ts'
import { warningAbout } from '../../../../../bin/lib/credentials/secret-file.ts'
import { testDirectory } from '../../../../support/directories.ts'
import { commandPath } from '../../../../support/processes.ts'

const parse = (text: string) => parseAuthFile(Buffer.from(text), 'users')

test('lines are user:password, and the password is the rest of the line', () => {
  const admin = { right: 'admin', prefix: '', isHashed: false }
  const logins = [
    { ...admin, name: 'anna', secret: 'secret' },
    { ...admin, name: 'bob', secret: 'with: colon and blanks ' },
  ]
  expect(parse('anna:secret\nbob:with: colon and blanks \n')).toEqual(logins)
  expect(parse('anna:secret\r\nbob:with: colon and blanks ')).toEqual(logins)
})

test('more users than memcached allows', () => {
  const lines = Array.from({ length: 100 }, (_, at) => `user${at}:${at}`)
  expect(parse(lines.join('\n'))).toHaveLength(100)
})

test.each([
  ['', 'users has no user: it needs a line user:password'],
  ['\n', 'users has no user'],
  ['#anna:secret\n', 'users has no user'],
  ['anna:secret\n\n# bob\nbob\n', 'users: line 4 is not user:password'],
  ['anna:secret\nusers 2\n', 'users: line 2 is not user:password'],
  ['users 2\nanna read * $scrypt$secret # on call', 'line 2 has text after the hash'],
  ['a\0:\0s\0', 'users is not text in UTF-8'],
  ['anna:secret\nsecret', 'users: line 2 is not user:password'],
  [':secret', 'users: line 1 is not user:password'],
  ['anna:', 'users: line 1 is not user:password'],
  ['an na:secret', 'users: line 1 is not user:password'],
  ['anna:secret\nanna:other', 'users: line 2 names user anna again'],
  ['users 2\n', 'users has no user'],
  ['users 3\nanna admin * secret', 'begins with a line "users 2"'],
  ['users 2\nanna:secret', 'line 2 must have four fields'],
  ['users 2\nanna admin secret', 'line 2 must have four fields'],
  ['users 2\nanna secret * admin', 'the role must be one of read, write, admin'],
  ['users 2\nanna write my secret', 'a prefix with one * at its end'],
  ['users 2\nanna write a*b* secret', 'a prefix with one * at its end'],
  ['users 2\nanna admin a* secret', 'it has no prefix'],
  ['users 2\nanna read * $scrypt$secret', 'has no valid $scrypt$ hash'],
  ['users 2\nanna read * $2y$10$secret', 'has no valid $scrypt$ hash'],
])('%j is refused, without the password in the message', (text, why) => {
  expect(() => parse(text)).toThrow(why)
  expect(() => parse(text)).not.toThrow(/secret/)
})

test('invalid UTF-8 is refused, and valid UTF-8 is compared byte by byte', () => {
  const latin1 = Buffer.from('anna:p\xe4ss', 'latin1')
  expect(() => parseAuthFile(latin1, 'users')).toThrow('users is not text in UTF-8')
  const accounts = parse('änna:pässwörd')
  expect(accounts).toMatchObject([{ name: '\xc3\xa4nna', secret: 'p\xc3\xa4ssw\xc3\xb6rd' }])
  expect(firstLogin(accounts, 'users')).toEqual({ user: 'änna', password: 'pässwörd' })
})

test('a file that others can read is named in a warning', () => {
  const directory = testDirectory()
  const path = join(directory, 'users')
  expect(warningAbout(path)).toBeNull() // who reads it says that it is missing
  writeFileSync(path, 'anna:secret')
  chmodSync(path, 0o644)
  expect(warningAbout(path)).toContain(path)
  chmodSync(path, 0o640) // a group may be made for this
  expect(warningAbout(path)).toBeNull()
})

const HASH = `$scrypt$ln=15,r=8,p=1$${'a'.repeat(22)}$${'b'.repeat(43)}`

test('users with roles, as editors save them', () => {
  const text = `\ufeffusers 2 \r\n# who: why\r\n\r\nanna\tadmin\t*\t${HASH} \r\n  shop  write  a:b/*  two words`
  expect(parse(text)).toEqual([
    { name: 'anna', right: 'admin', prefix: '', secret: HASH, isHashed: true },
    { name: 'shop', right: 'write', prefix: 'a:b/', secret: 'two words', isHashed: false },
  ])
  expect(() => firstLogin(parse(text), 'users')).toThrow('users has only a hash')
})

test.each([
  '#user:password\nanna:secret\n#bert:old\n',
  '\n  # who: why\nanna:secret\n \t\n\n',
  '# users of the shop\n\nusers 2\n#bert admin * old\nanna admin * secret\n',
  '#bert:old\ranna:secret\r',
  '# first file\n\ufeffanna:secret\r\r\n',
])('%j has one user, and causes no warning', (text) => {
  const utf16 = Buffer.from(`\ufeff${text}`, 'utf16le')
  for (const bytes of [Buffer.from(text), utf16, Buffer.from(utf16).swap16()]) {
    const warn = vi.fn()
    expect(parseAuthFile(bytes, 'users', warn)).toMatchObject([{ name: 'anna', secret: 'secret' }])
    expect(warn).not.toHaveBeenCalled()
  }
})

test.each([
  ['#\nanna:secret ', 'secret ', 'ends with a blank'],
  ['#\nanna: secret', ' secret', 'begins with a blank'],
  ['#\nanna:secret # on call', 'secret # on call', 'a comment'],
  ['users 2\nanna admin * secret   # on call', 'secret   # on call', 'a comment'],
  ['users 2\nshop write carts/* sessions/* secret', 'sessions/* secret', 'a key prefix'],
  ['users 2\nshop write carts/* sessions/*', 'sessions/*', 'a key prefix'],
  ['#\nanna:sec\u200bret', 'sec\u200bret', 'invisible'],
  ['#\nanna:se\u0301cret', 'se\u0301cret', 'NFC'],
  ['#\n\tanna:secret', 'secret', 'invisible'],
  ['#\nanna:"secret"', '"secret"', 'quotation marks'],
  [`#\nanna:${HASH}`, HASH, 'looks like a hash'],
  ['#\n;bert:secret', 'secret', 'only # begins a comment'],
  ['#\nuser:password', 'password', 'a heading'],
])('%j keeps its password, with a warning that names the line', (text, password, why) => {
  const warn = vi.fn()
  const accounts = parseAuthFile(Buffer.from(text), 'users', warn)
  expect(firstLogin(accounts, 'users').password).toBe(password)
  expect(warn.mock.calls).toEqual([[expect.stringMatching(`^users: line 2: .*${why}`)]])
  expect(warn.mock.calls.join()).not.toContain('secret')
})

test('ordinary passwords cause no warning', () => {
  const warn = vi.fn()
  const lines = ['a#b', '#1', 'two words', 'star*', 'pässwörd', "it's"].map(
    (p, at) => `u${at}:${p}`,
  )
  parseAuthFile(Buffer.from(lines.join('\n')), 'users', warn)
  expect(warn).not.toHaveBeenCalled()
})

test.each([
  ['# staff\nanna:secret\n\n#bert:old\n', 'users 2\n# staff\nanna admin * secret\n\n#bert:old\n'],
  ['# staff\nusers 2\nanna admin * secret\n', '# staff\nusers 2\nanna admin * secret\n'],
  ['# nobody yet\n', 'users 2\n# nobody yet\n'],
])('raftcached passwd keeps the comments of %j', (before, after) => {
  const directory = testDirectory()
  const path = join(directory, 'users')
  writeFileSync(path, before)
  execFileSync(process.execPath, [commandPath('store'), 'passwd', 'users', path], { input: 'new' })
  expect(readFileSync(path, 'utf8').split(/\$scrypt.*/)).toEqual([`${after}users write * `, '\n'])
})

/** A cookie finds the key of its session, and the entry for such keys, without any knowledge of the program. */
import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { EvictionRule } from '../../../../src/server/keystore/evictable.ts'
import { Cookie } from '../../../../src/transfer/cookie/cookie.ts'
import {
  commandsToKeep,
  describeEntry,
  describeNotFound,
  describeSurvival,
  isProven,
  settledUnder,
} from '../../../../src/transfer/cookie/report.ts'
import { type FoundSession, findSessions } from '../../../../src/transfer/cookie/search.ts'
import { memcachedWith } from '../../../support/survey.ts'

const digest = (name: string, text: string) => createHash(name).update(text).digest('hex')
const hex = (seed: unknown, length = 32) => digest('sha512', `${seed}`).slice(0, length)
const base64url = (seed: unknown) => Buffer.from(hex(seed, 48), 'hex').toString('base64url')
const base32 = (seed: unknown) =>
  Array.from(Buffer.from(hex(seed, 52), 'hex'), (byte) => (byte % 32).toString(32)).join('')
const uuid = (seed: unknown) => hex(seed).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
const base64 = (text: string) => Buffer.from(text).toString('base64')
const many = <T>(count: number, make: (at: number) => T) =>
  Array.from({ length: count }, (_, at) => make(at))
const find = (cookie: string, keys: string[], values = {}) =>
  findSessions(memcachedWith(keys, { values }), new Cookie(cookie))

const findOne = async (cookie: string, keys: string[]) =>
  (await find(cookie, keys))[0] as FoundSession

const PAGES = [
  'page:1',
  'user:alexander_hamilton_1757:menu',
  ...many(20, (at) => `q:${hex(`q${at}`)}`),
]
const same = (id: string) => id
const VOLATILE = {
  lists: { evict: ['all'], keep: [] },
  isCacheMode: true,
  isVolatile: true,
  persistsSessions: false,
}

test.each<
  [string, (seed: number) => string, (id: string) => string, (id: string) => string, string]
>([
  ['a short ID', (at) => hex(at, 16), (id) => `i_like=${id}`, same, '{hex:16}'],
  [
    'a signature before the ID',
    hex,
    (id) => hex('sig', 40) + id,
    (id) => `${id}_session`,
    '{base64url:40}',
  ],
  [
    'a signature after the ID',
    base64url,
    (id) => `s%3A${id}.${base64url('sig')}`,
    (id) => `app:${id}`,
    'app:{base64url:32}',
  ],
  ['a prefix without a separator', base32, same, (id) => `cake${id}`, 'cake{base32:26}'],
  ['the prefix of the cache', base32, same, (id) => `q:${id}`, 'q:{base32:26}'],
  ['a prefix that says "session"', uuid, same, (id) => `web_sess_${id}`, 'web_sess_'],
  ['a bare UUID', uuid, same, same, '{uuid}'],
  ['an MD5 digest', base32, same, (id) => `s:${digest('md5', id)}`, 's:{hex:32}'],
  ['a SHA-256 digest', base64url, same, (id) => `s:${digest('sha256', id)}`, 's:{hex:64}'],
  ['part of a digest', hex, same, (id) => digest('sha1', id).slice(0, 20), '{hex:20}'],
  [
    'base64 around the ID',
    hex,
    (id) => base64(`1799|${base64(`\x04\x0c${id}`)}|mac`),
    same,
    '{hex:32}',
  ],
  ['a suffix with a separator', hex, same, (id) => `auth:${id}:data`, 'auth:'],
  ["a user's number in the prefix", hex, same, (id) => `login:${id.charCodeAt(0)}:${id}`, 'login:'],
  [
    "the installation's ID in the prefix",
    hex,
    same,
    (id) => `${hex('site')}/${id}`,
    `${hex('site')}/{hex:32}`,
  ],
])('finds a session with %s', async (_, idOf, cookieOf, keyOf, entry) => {
  const keys = many(20, (at) => keyOf(idOf(at)))
  const sessions = await find(cookieOf(idOf(0)), [...PAGES, ...keys])
  expect(sessions).toMatchObject([{ key: keys[0], entry: { count: 20, isShared: false } }])
  const session = sessions[0] as FoundSession
  expect(session.entry?.form ?? session.entry?.prefix).toBe(entry)
  const printed = [
    describeSurvival(session, VOLATILE),
    describeEntry(session),
    commandsToKeep(session, VOLATILE),
  ]
  expect(printed.join()).not.toContain(idOf(0).slice(-12))
  expect(session.name).toContain('<ID>')
  expect(session.name).not.toMatch(/[0-9a-f]{12}/)
})

test.each<(id: string) => string>([
  (id) => `  ${id}\r\n`,
  (id) => `sid="${id}"`,
  (id) => `'sid=${id}'`,
  (id) => `sid:"${id}"`,
  (id) => `sid\t${id}\texample.org\t/\tSession`,
  (id) => `Cookie: lang=en-US; user=alexander_hamilton_1757; sid=${id}; _csrf=${base64url(9)}`,
  (id) => `Set-Cookie: sid=${id}; Path=/; Expires=Mon, 04 Jan 2027 10:00:00 GMT; HttpOnly`,
  (id) => `${id}==`,
])('reads a cookie as people copy it: %#', async (cookieOf) => {
  const found = await find(cookieOf(hex(1)), [...PAGES, hex(1), hex(2)])
  expect(found.map(({ key }) => key)).toEqual([hex(1)])
})

test("neither the cookie's name nor the shared part of two UUIDs finds a key", async () => {
  const name = `SSESS${hex('site')}`
  const ids = ['6f1c2a90', '7a2d3b01'].map((time) => `${time}-ab31-11ee-8c99-0242ac120002`)
  const keys = ids.map((id) => `${name}:${id}`)
  expect((await find(`${name}=${ids[0]}`, keys)).map(({ key }) => key)).toEqual([keys[0]])
})

test('one session does not narrow the alphabet', async () => {
  for (const [id, form] of [
    ['Zk3pv9XqA2Mc7Lz8B4nT6r0Wy5uE1aSd', '{base64url:32}'],
    [base32(1), '{alnum:23-29}'],
    ['Zk3pv9XqA2Mc7Lz8B4n,6r0Wy5uE1aSd', '{php64:32}'],
  ] as const)
    expect(await find(encodeURIComponent(id), [id])).toMatchObject([{ entry: { form } }])
})

test("a session's lock is not proposed", async () => {
  const keys = [hex(1), `${hex(1)}.lock`, `lock:${hex(1)}`]
  expect((await find(hex(1), keys)).map(({ key }) => key)).toEqual([hex(1)])
})

test('says that readable keys have the form too', async () => {
  const session = await findOne(base64url(1), [base64url(1), 'product_recommendations_id_10000'])
  expect(describeEntry(session)).toEqual([expect.stringContaining('does not look like a session')])
})

test.each([
  ['begins with its ID', `${hex(1)}:data`],
  ["begins with its user's ID", `${uuid('alice')}:${hex(1)}`],
])('no entry is proposed for a key that %s', async (_, key) => {
  const session = await findOne(hex(1), [key, ...PAGES])
  expect(describeEntry(session)).toEqual([expect.stringContaining('a prefix of their own')])
  expect(commandsToKeep(session, VOLATILE)).toEqual([])
  expect(session.name).not.toContain(uuid('alice').slice(-12))
})

test('an entry with a number that may be that of a user says so', async () => {
  const session = await findOne(hex(1), [`42:${hex(1)}`, `43:${hex(2)}`])
  expect(describeEntry(session).at(-1)).toContain('misses 1 similar key')
  const alone = await findOne(hex(1), [`42:${hex(1)}`])
  expect(describeEntry(alone).at(-1)).toContain("misses other users' sessions")
})

test('a recognized session gets the commands for its program', async () => {
  const session = await findOne(base32(1), [`memc.sess.key.${base32(1)}`])
  expect(commandsToKeep(session, { ...VOLATILE, isCacheMode: false })).toEqual([
    'raftcached config except --add memc.sess.key.lock.',
    'raftcached config keep --add memc.sess.key.',
    'raftcached config cache-mode on',
  ])
})

test('the commands remove an exception that hides a kept session', async () => {
  const session = await findOne(hex(1), [`app:${hex(1)}`])
  const lists = { evict: ['all'], keep: ['a'], except: ['app:', 'other:'] }
  expect(new EvictionRule(lists).allowsKey(session.key)).toBe(true)
  expect(commandsToKeep(session, { ...VOLATILE, lists })).toEqual([
    'raftcached config except --remove app:',
  ])
})

test.each([
  [{}, 'a restart, a flush or an eviction removes it'],
  [{ lists: { evict: ['all'], keep: [], keepId: ['{hex:16}'] } }, 'survives a restart and a flush'],
  [{ isVolatile: false }, 'an outage, a flush or an eviction'],
  [{ isVolatile: false, persistsSessions: true }, 'a restart, a flush or an eviction removes it'],
  [{ lists: { evict: [], keep: [] }, isCacheMode: false }, 'cache mode is off'],
])('with %j, says: %s', async (modes, text) => {
  const session = await findOne(hex(1, 16), [hex(1, 16)])
  expect(describeSurvival(session, { ...VOLATILE, ...modes })).toContain(text)
})

test('says what it means if no key is found', async () => {
  expect(await find(base64url('encrypted'), PAGES)).toEqual([])
  expect(describeNotFound(new Cookie(base64url(1))).join()).toContain('does not mean')
  expect(describeNotFound(new Cookie('PHPSESSID')).join()).toContain('has no ID')
})

test('IDs whose alphabet or length varies get their prefix, or a range of lengths', async () => {
  const ids = many(60, (at) =>
    BigInt(`0x${hex(at)}`)
      .toString(36)
      .slice(0, 23 + (at % 3)),
  )
  const prefixed = await findOne(
    ids[0] as string,
    ids.map((id) => `u:${id}`),
  )
  expect(prefixed.entry).toMatchObject({ prefix: 'u:', count: 60, missedCount: 0 })
  const bare = await findOne(ids[0] as string, ids)
  expect(bare.entry).toMatchObject({ form: '{alnum:20-25}', count: 60, missedCount: 0 })
})

const keeping = (lists: object) => ({ ...VOLATILE, lists: { ...VOLATILE.lists, ...lists } })

test.each([
  ['some users have', 35, 'miss 5 similar keys'],
  ['nobody has yet', 36, 'miss an ID of another length'],
])('an entry must cover the shorter numbers that %s', async (_, length, text) => {
  const ids = many(20, (at) =>
    BigInt(`0x7${hex(at)}`)
      .toString()
      .slice(0, at % 4 === 1 ? length : 36),
  )
  const session = await findOne(ids[0] as string, ids)
  const narrow = keeping({ keepId: ['{hex:36}'] })
  expect(isProven([session], narrow)).toBe(false)
  expect(describeSurvival(session, narrow)).toContain(text)
  expect(commandsToKeep(session, narrow)).toEqual([
    "raftcached config keep-id --add '{digits:28-39}'",
  ])
  expect(isProven([session], keeping({ keepId: ['{digits:28-39}'] }))).toBe(true)
})

// Without a namespace, Catalyst's first key looks like that of Laravel.
test.each(['shop:', ''])("a session's second key must be kept, or named as cache", async (site) => {
  const keys = many(10, (at) => [`${site}session:${hex(at, 40)}`, `${site}expires:${hex(at, 40)}`])
  const found = await find(hex(0, 40), keys.flat())
  const keep = [`${site}session:`]
  expect(isProven(found, keeping({ keep }))).toBe(false)
  expect(isProven(found, keeping({ keep, keepId: [`${site}expires:{hex:40}`] }))).toBe(true)
  expect(isProven(found, keeping({ keep, except: [`${site}expires:`] }))).toBe(true)
})

test('a key that is not kept is found among any number of kept keys', async () => {
  const kept = Array.from('abcdefghijkl', (letter) => `sess:${hex(1)}:${letter}`)
  const modes = keeping({ keep: ['sess:'] })
  const source = memcachedWith([...kept, `the_last_key:${hex(1)}`])
  const found = await findSessions(source, new Cookie(hex(1)), settledUnder(modes.lists))
  expect(isProven(found, modes)).toBe(false)
})

test('the entry of a recognized program counts the other keys that it matches', async () => {
  const [id, value] = [base64url(1), '{"cookie":{"originalMaxAge":1}}']
  const keys = [id, base64url(2), 'product-recommendations-id-10010']
  const [session] = await find(id, keys, { [id]: value })
  expect(session?.known?.software).toBe('express-session')
  expect(describeEntry(session as FoundSession).join()).toContain(
    'matches 2 other keys, of which 1 does not look like a session',
  )
})

test('many cached items under the ID do not hide the session', async () => {
  const keys = [...many(30, (at) => `f:${hex(1)}:${at}`), `application_store:${hex(1)}`]
  expect((await find(hex(1), keys)).map(({ name, role }) => [name, role])).toEqual([
    ['f:<ID>:0', 'unknown'],
    ['application_store:<ID>', 'unknown'],
  ])
})

test('the attributes of Set-Cookie find no key', async () => {
  const header = `Set-Cookie: sid=${hex(1)}; Domain=mycompanyintranet.com`
  expect(await find(header, ['page:mycompanyintranet:1'])).toEqual([])
})

test.each(['app_', 'app:'])(
  'a cookie that holds the whole key leaves %s in the entry',
  async (prefix) => {
    const keys = many(20, (at) => prefix + base32(at))
    const { entry } = await findOne(`SID=${keys[0]}`, keys)
    expect(entry?.form).toBe(`${prefix}{base32:26}`)
  },
)

test("other users' sessions count even if their names have no digit", async () => {
  const keys = ['alice', 'bob', 'carol'].map((name) => `session:${name}:${hex(name)}`)
  const session = await findOne(hex('alice'), [...keys, ...PAGES])
  const narrow = keeping({ keep: ['session:alice:'] })
  expect(isProven([session], narrow)).toBe(false)
  expect(commandsToKeep(session, narrow)).toEqual(['raftcached config keep --add session:'])
})

test('a prefix with many keys is no user, and the operator can name one with few as cache', async () => {
  const pages = (count: number) => many(count, (at) => `app:page:${hex(`p${at}`)}`)
  const lists = { keep: ['app:sess:'] }
  const among = (count: number) => findOne(hex(0), [`app:sess:${hex(0)}`, ...pages(count)])
  expect(isProven([await among(50)], keeping(lists))).toBe(true)
  const session = await among(2)
  expect(describeSurvival(session, keeping(lists))).toContain('config except --add app:page:')
  expect(isProven([session], keeping({ ...lists, except: ['app:page:'] }))).toBe(true)
})

test('a digit in the prefix does not make every digest a session', async () => {
  const keys = [...many(10, (at) => `shop2:${hex(at)}`), ...PAGES]
  expect(isProven([await findOne(hex(0), keys)], keeping({ keep: ['shop2:'] }))).toBe(true)
})

test('one session proves neither the length nor the characters of later IDs', async () => {
  const number = `node0${BigInt(`0x${hex(1)}`).toString(36)}`
  const jetty = await findOne(number, [number])
  expect(isProven([jetty], keeping({ keepId: [`{alnum:${number.length}}`] }))).toBe(false)
  expect(jetty.entry?.form).toBe(`{alnum:${number.length - 3}-${number.length + 3}}`)
  const id = 'Zk3Qx9LmP2vB7nRt5YwHc8JdF4gSa6Ue'
  const mixed = await findOne(id, [`app:${id}`])
  expect(isProven([mixed], keeping({ keepId: ['app:{base64url:32}'] }))).toBe(false)
  expect(mixed.entry).toMatchObject({ prefix: 'app:' })
  expect(isProven([mixed], keeping({ keep: ['app:'] }))).toBe(true)
})

test('IDs of many lengths are all kin', async () => {
  const ids = many(200, (at) => `${base32(at)}${base32(-at - 1)}`.slice(0, 20 + (at % 21)))
  const session = await findOne(ids[6] as string, ids)
  expect(isProven([session], keeping({ keepId: ['{alnum:20-29}'] }))).toBe(false)
  expect(session.entry).toMatchObject({ form: '{base32:17-40}', missedCount: 0 })
})

test('a few hexadecimal IDs may lack their leading zeros, unless one has any', async () => {
  const fixed = keeping({ keepId: ['{hex:32}'] })
  const id = `7${hex(1, 31)}`
  expect(isProven([await findOne(id, [id])], fixed)).toBe(false)
  expect(isProven([await findOne(id, [id, `0${hex(2, 31)}`])], fixed)).toBe(true)
})

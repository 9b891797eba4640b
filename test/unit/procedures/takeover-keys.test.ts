/** The takeover's conversation about the keys of memcached. */
import { expect, test } from 'vitest'
import type { ProcedureRun } from '../../../src/procedures/run.ts'
import { chooseKeys } from '../../../src/procedures/takeover-keys.ts'
import { modeFlagsOf } from '../../../src/transfer/memcached/recommendation.ts'
import { digestsUnder } from '../../support/session-samples.ts'
import { memcachedWith, SURVEY_IO } from '../../support/survey.ts'

const PHP = 'memc.sess.key.8kq2v0d7m1c5r9t3b6n4h0j2la'

/** @param typed The operator's answers. An empty answer, or none, accepts the default. */
async function converse(keys: string[], typed: string[] = [], request = {}) {
  const screen: string[] = []
  const questions: string[] = []
  const say = (line: string) => screen.push(line)
  const operator = {
    say,
    note: say,
    warn: say,
    async askSecret(question: string) {
      questions.push(question)
      return typed.shift() ?? ''
    },
    async choose(question: string, answers: string[]) {
      questions.push(`${question} ${answers[0]}`)
      const answer = typed.shift() || answers[0]
      expect(answers).toContain(answer)
      return answer
    },
  }
  const { recommendation } = await chooseKeys(
    { io: SURVEY_IO, operator } as unknown as ProcedureRun,
    {
      memcached: memcachedWith(keys),
      chosen: {},
      possibleSessions: undefined,
      limitBytes: 2 ** 20,
      ...request,
    },
  )
  return {
    flags: modeFlagsOf(recommendation).join(' '),
    screen: screen.join('\n'),
    questions: questions.map((text) => text.split('\n').at(-1) ?? ''),
  }
}

test('beside known sessions, Enter leaves the other keys behind, and the screen says so', async () => {
  const { flags, screen, questions } = await converse([PHP, ...digestsUnder('query:', 16, 1)])
  expect(questions).toEqual(['What is this key (query:{hex:32})? cache'])
  expect(flags).toContain('--volatile-cache')
  expect(screen).toMatch(/query:\{hex:32\}.*lost now and at each restart, as with memcached/)
})

test.each([
  [['1', '2', '317'], '*:IMAP:mailboxes.{hex:32}'],
  [['alice', 'bob', 'carol', 'dave'], '*:IMAP:mailboxes.{hex:32}'],
  [['alice@example.org', 'bob@example.org'], '*@example.org:IMAP:mailboxes.{hex:32}'],
])('one question and one row cover the keys of the users %j', async (users, name) => {
  const keys = users.flatMap((user) => digestsUnder(`${user}:IMAP:mailboxes.`, 16, 2))
  const { questions, screen } = await converse([PHP, ...keys])
  expect(questions).toEqual([`What are these ${keys.length} keys (${name})? cache`])
  expect(screen.match(/cached .*IMAP/g)).toHaveLength(1)
  expect((await converse([PHP, ...keys], ['sessions'])).screen).toContain('has no wildcard')
})

test('groups with different names get questions of their own', async () => {
  const keys = ['a', 'b', 'c', 'd', 'e'].flatMap((name) => digestsUnder(`app:${name}:`, 16, 2))
  expect((await converse([PHP, ...keys])).questions).toHaveLength(5)
})

test('without known sessions, the cookie comes first, and makes the other keys cache', async () => {
  const sessions = digestsUnder('', 8, 20)
  const keys = [...sessions, ...digestsUnder('last_commit:', 32, 20)]
  const typed = ['an-expired-cookie', `i_like=${sessions[3]}`]
  const { flags, screen, questions } = await converse(keys, typed)
  expect(questions).toEqual([
    expect.stringContaining('Paste the cookie'),
    expect.stringContaining('Paste the cookie'),
    expect.stringMatching(/^Are such keys.* sessions$/),
    expect.stringContaining("another program's cookie"),
    'What are these 20 keys (last_commit:{hex:64})? cache',
  ])
  expect(flags).toBe('--keep-id {hex:16} --cache-mode --volatile-cache --when-full evict')
  expect(screen).toMatch(/ 20 .* kept +\{hex:16\}/)
  expect(screen).not.toContain('no key looks like a session')
  expect(screen).not.toContain(sessions[3])
})

test('without a cookie, the keys are cache, and the screen promises nothing', async () => {
  const { flags, screen, questions } = await converse(digestsUnder('last_commit:', 32, 20))
  expect(questions.at(-1)).toMatch(/ cache$/)
  expect(flags).toBe('--cache-mode --volatile-cache --when-full evict')
  expect(screen).toContain('your sessions may be lost')
})

test('the likely sessions are asked for first, and only an answer keeps them', async () => {
  const keys = [...digestsUnder('query:', 16, 9), ...digestsUnder('sess:', 16, 2)]
  const { flags, questions } = await converse(keys, ['', 'sessions'])
  expect(questions.slice(1)).toEqual([
    'What are these 2 keys (sess:{hex:32})? cache',
    'What are these 9 keys (query:{hex:32})? cache',
  ])
  expect(flags).toContain('--keep-id sess:{hex:32} --cache-mode --volatile-cache')
})

test('sessions with the form of the cache persist beside known sessions, and need a prefix', async () => {
  const keys = digestsUnder('', 16, 9)
  for (const request of [{}, { cookie: keys[0] }]) {
    const { flags, screen, questions } = await converse([PHP, ...keys], ['both'], request)
    expect(questions.filter((each) => each.includes('?'))).toHaveLength(1)
    expect(flags).not.toContain('--keep-id')
    expect(flags).toContain('--persist-sessions')
    expect(screen).toContain('give those sessions a prefix of their own')
  }
})

test('either flag answers the questions about possible sessions', async () => {
  const keys = [PHP, ...digestsUnder('query:', 16, 3)]
  const wanted = await converse(keys, [], { possibleSessions: true })
  expect([wanted.flags.includes('--persist-sessions'), wanted.questions]).toEqual([true, []])
  const declined = await converse(keys, [], { possibleSessions: false })
  expect([declined.flags.includes('--volatile-cache'), declined.questions]).toEqual([true, []])
  expect(declined.screen).toContain('lost now and at each restart')
})

test("recognized sessions that do not fit stop the takeover, but a visitor's URLs do not", async () => {
  const under = (name: string) => Array.from({ length: 40 }, (_, at) => `${name}${at}:${PHP}`)
  await expect(converse(under('site'))).rejects.toThrow('--possible-sessions')
  for (const possibleSessions of [true, false])
    await converse(under('site'), [], { possibleSessions })
  expect((await converse(under('page:/search?q='))).flags).toContain('--volatile-cache')
})

test('the cookies of two programs keep the sessions of both', async () => {
  const [first, second] = [digestsUnder('', 8, 5), digestsUnder('b:', 16, 5)]
  const { flags } = await converse([...first, ...second], [`${first[0]}`, '', `${second[0]}`])
  expect(flags).toContain('--keep-id {hex:16} b:{hex:29-32} --cache-mode --volatile-cache')
})

test("another key with the session's ID is what the operator says", async () => {
  const ids = digestsUnder('', 16, 5)
  const keys = ids.flatMap((id) => [`web_session:${id}`, `perms:${id}`])
  const flagsAfter = async (answer: string) =>
    (await converse(keys, ['', answer], { cookie: ids[0] })).flags
  expect(await flagsAfter('cache')).toMatch(/^--keep web_session: --cache-mode --volatile-cache/)
  expect(await flagsAfter('sessions')).toContain('--keep-id perms:{hex:32}')
  expect(await flagsAfter('unsure')).toMatch(/^--keep web_session: --cache-mode --persist-sessions/)
  expect(await flagsAfter('')).toBe(await flagsAfter('cache'))
})

test("a visitor's ID among several cookies keeps nothing by default", async () => {
  const [visitor, encrypted] = digestsUnder('', 16, 2)
  const keys = [`recs:${visitor}`, ...digestsUnder('', 20, 5)]
  const { flags, screen } = await converse(keys, [], {
    cookie: `app=${encrypted}; visitor=${visitor}`,
  })
  expect(flags).toBe('--cache-mode --volatile-cache --when-full evict')
  expect(screen).toContain('of the cookie visitor')
})

test("short IDs are listed as another program's possible sessions, and are never shown", async () => {
  const [id = '', ...others] = digestsUnder('', 8, 20)
  const parts = Array.from({ length: 30 }, (_, at) => `user:${id}:f${at}`)
  const { screen } = await converse([PHP, id, ...others, ...parts])
  expect(screen).toMatch(/another program's sessions among 20 keys .*--cookie/)
  expect(screen).not.toContain(id)
})

test('a kept prefix without IDs does not count as found sessions', async () => {
  const keys = ['cart:1', ...digestsUnder('', 8, 5)]
  const { screen, questions } = await converse(keys, [], { chosen: { keep: ['cart:'] } })
  expect(questions).toEqual([expect.stringContaining('Paste the cookie')])
  expect(screen).toContain('your sessions may be lost')
})

test("sessions that are named after a user's number persist on request, and the screen says what else does", async () => {
  const keys = digestsUnder('', 16, 200).flatMap((id, at) => [
    `${at}:session:${id}`,
    `${at}:list.${id}`,
  ])
  const { flags, screen } = await converse([PHP, ...keys], ['both'])
  expect(flags).toContain('--persist-sessions')
  expect(screen).toMatch(/saves 200 keys .* too/)
})

test("by default, an entry that would keep only the operator's own session is not chosen", async () => {
  const ids = digestsUnder('', 16, 30)
  const keys = ids.flatMap((id, at) => [`user:${at}:tok:${id}`, `user:${at}:profile`])
  const { flags, screen } = await converse([PHP, ...keys], [], { cookie: ids[2] })
  expect(screen).toContain('misses 29 similar keys')
  expect([flags.includes('--keep-id'), flags.includes('--persist-sessions')]).toEqual([
    false,
    false,
  ])
})

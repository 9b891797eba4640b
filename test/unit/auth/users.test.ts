import { expect, test } from 'vitest'
import { accountsOf, cheapHash, usersOf } from '../../support/auth/users.ts'

const anna = (password: string) => ({ user: 'anna', password })
const LINE = `anna read * ${cheapHash('secret')}`

test('a hash is computed only until the correct password has been seen', async () => {
  const users = usersOf('users 2', LINE)
  for (const wrong of ['secre', 'secret\0', LINE.slice(12)]) {
    await expect(users.check(anna(wrong))).resolves.toBe('wrong')
  }
  await expect(users.check(anna('secret'))).resolves.toMatchObject({ right: 'read' })
  users.replace(accountsOf('users 2', LINE.replace('read', 'write')))
  expect(users.check(anna('secret'))).toMatchObject({ right: 'write' })
  expect(users.check(anna('other'))).toBe('wrong')
})

test('a login is checked against the users at the time it completes', async () => {
  const users = usersOf('users 2', LINE)
  const verdicts = [users.check(anna('secret')), users.check(anna('next'))]
  users.replace(accountsOf('users 2', `anna write * ${cheapHash('next')}`))
  expect(await Promise.all(verdicts)).toMatchObject(['wrong', { right: 'write' }])
})

test('password guesses for one user are bounded, and do not block another user', async () => {
  const users = usersOf('users 2', LINE, `bob read * ${cheapHash('his')}`)
  const guesses = Array.from({ length: 100 }, (_, at) => users.check(anna(`guess ${at}`)))
  expect(guesses.filter((verdict) => verdict === 'busy')).toHaveLength(68)
  const bob = users.check({ user: 'bob', password: 'his' })
  expect(await Promise.race([bob, guesses[3]])).toMatchObject({ name: 'bob' })
  await Promise.all(guesses)
  const same = Array.from({ length: 100 }, () => users.check(anna('secret')))
  expect(await Promise.all(same)).not.toContain('busy')
})

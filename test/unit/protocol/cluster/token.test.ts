import { expect, test } from 'vitest'
import { encodeToken, parseToken } from '../../../../src/protocol/cluster/token.ts'

const TOKEN = {
  cluster: '52601f006e0dcb9e',
  key: '5f0c9e1d7b3a48c2a6e4d8f1903b7c25',
  members: [
    { id: '6c010ca1', sip: 'web1.example', sport: 6001 },
    { id: '2a5fe0e7', sip: 'fd00::2', sport: 65_535 },
  ],
}
const TEXT = encodeToken(TOKEN)
/** The whole message, which therefore has no part of the token. */
const MISTYPED =
  /^the token is incomplete or mistyped: copy the whole line that raftcached invite prints$/

test('a token is one word for a shell, and survives quotes and wrapping', () => {
  expect(TEXT).toMatch(/^raftcached1_[\w-]+$/)
  for (const text of [TEXT, ` "${TEXT}"\n`, `'${TEXT}'`, TEXT.replace(/.{40}/g, '$&\r\n  ')])
    expect(parseToken(text)).toEqual(TOKEN)
})

test('every cut, omission and wrong character is refused', () => {
  for (let at = 0; at < TEXT.length; at++) {
    const [before, after] = [TEXT.slice(0, at), TEXT.slice(at + 1)]
    for (const text of [
      before,
      after,
      before + after,
      before + (TEXT[at] === 'a' ? 'b' : 'a') + after,
    ])
      expect(() => parseToken(text)).toThrow(MISTYPED)
  }
})

test('a token needs a member with a valid address', () => {
  for (const members of [[], [{ id: 'a', sip: 'web1', sport: 65_536 }]])
    expect(() => parseToken(encodeToken({ ...TOKEN, members }))).toThrow(MISTYPED)
})

test('a token of a later version asks for an upgrade', () => {
  expect(() => parseToken(TEXT.replace('1', '2'))).toThrow('upgrade raftcached')
})

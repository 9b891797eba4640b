/** Keys and values as the programs without a prefix make them. Values are latin1 strings. */
import { type Cipheriv, createCipheriv } from 'node:crypto'
import { expect } from 'vitest'

/** Test files share this module in a varying order, so each test has a stream of its own. */
const streams = new Map<string, Cipheriv>()

/** The same bytes in every run. */
function randomBytes(length: number): Buffer {
  const { testPath, currentTestName } = expect.getState()
  const name = `${testPath} ${currentTestName}`
  const stream =
    streams.get(name) ?? createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16))
  streams.set(name, stream)
  return stream.update(Buffer.alloc(length))
}

const hex = (bytes: number) => randomBytes(bytes).toString('hex')
const laravelId = () => randomBytes(60).toString('base64').replace(/[/+=]/g, '').slice(0, 40)
const phpId = (length: number) =>
  Array.from(randomBytes(length), (byte) => (byte % 32).toString(32)).join('')
const ROUTES = ['', '-n1', '.web-01', '-n1.web-01', '-n2.app_1.example.org', '-n1.lock', '.w@1']
const tomcatId = () => hex(16).toUpperCase() + ROUTES[(randomBytes(1)[0] as number) % ROUTES.length]
const laravelValue = () => `a:2:{s:6:"_token";s:40:"${laravelId()}";s:6:"_flash";a:0:{}}`

export const PROGRAMS = [
  {
    software: 'Laravel',
    form: 'laravel_cache:{alnum:40}',
    key: () => `laravel_cache:${laravelId()}`,
    value: laravelValue,
  },
  {
    software: 'Laravel',
    form: 'shop-cache-{alnum:40}',
    key: () => `shop-cache-${laravelId()}`,
    value: () => `{"_token":"${laravelId()}","_flash":{"old":[],"new":[]}}`,
  },
  {
    software: 'express-session',
    form: '{base64url:32}',
    key: () => randomBytes(24).toString('base64url'),
    value: () => '{"cookie":{"originalMaxAge":null,"expires":null,"path":"/"},"user":"alice"}',
  },
  {
    software: 'Roundcube',
    form: '{base32:26}',
    key: () => phpId(26),
    // As igbinary writes it.
    value: () =>
      '\0\0\0\x02\x14\x03\x11\x07changed\x0ak9\x01\x02\x11\x02ip\x11\x0810.0.0.7\x11\x04vars\x11\x00',
  },
  {
    software: 'Roundcube',
    form: '{hex:32}',
    key: () => hex(16),
    value: () => 'a:3:{s:7:"changed";i:1798900000;s:2:"ip";s:8:"10.0.0.7";s:4:"vars";s:0:"";}',
  },
  {
    software: 'Roundcube',
    form: '{php64:48}',
    key: () => randomBytes(36).toString('base64url').replaceAll('_', ','),
    value: () => '{"changed":1798900000,"ip":"10.0.0.7","vars":""}',
  },
  {
    software: 'Tomcat',
    form: '{tomcat:32}',
    key: tomcatId,
    value: (key: string) =>
      `\0\x02\0\x60${'\x01'.repeat(20)}01${'\x02'.repeat(16)}\0${String.fromCharCode(key.length)}${key}`,
  },
  {
    software: 'LemonLDAP::NG',
    form: '{hex:64}',
    key: () => hex(32),
    value: (key: string) => `{"uid":"dwho","_session_kind":"SSO","_session_id":"${key}"}`,
  },
]

export type Program = (typeof PROGRAMS)[number]

export function programOf(form: string): Program {
  return PROGRAMS.find((each) => each.form === form) as Program
}

export function sessionsOf({ key, value }: Program, count: number): Record<string, string> {
  return Object.fromEntries(Array.from({ length: count }, key).map((each) => [each, value(each)]))
}

export function digestsUnder(prefix: string, bytes: number, count: number): string[] {
  return Array.from({ length: count }, () => prefix + hex(bytes))
}

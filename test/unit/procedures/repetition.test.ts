/** What a repeated command makes of its arguments. */
import { expect, test } from 'vitest'
import { parseListener } from '../../../src/io/listen-points.ts'
import { replacesKeys } from '../../../src/procedures/key-renewal.ts'
import { describeServerLists } from '../../../src/procedures/membership.ts'
import { successionOf } from '../../../src/procedures/procedure.ts'
import type { HostState } from '../../../src/procedures/state.ts'
import { prefixesToAdd } from '../../../src/procedures/takeover-repeat.ts'

/** `raftcached config` has removed b:, and added c:. */
const CONFIGURED = { keep: ['a:', 'b:'] }
const STORED = { evict: ['all'], keep: ['a:', 'c:'], except: ['a:lock:'] }

test.each([
  [{ keep: ['a:'], except: ['a:lock:'], evict: ['all'] }, []],
  [{ keep: ['a:longer:', 'c:'] }, []],
  [{ keep: ['a:', 'd:'] }, ['d:']],
  [{ keep: ['sp.session.'] }, ['sp.session.', 'sp.saml.LogoutStore.']],
])('a second takeover with %j adds %j', (wanted, added) => {
  expect(prefixesToAdd(wanted, CONFIGURED, STORED)).toEqual(added)
})

test.each([
  [{ keep: ['b:'] }, 'keep --add b:'],
  [{ keep: [] }, 'keep none'],
  [{ keep: ['a:lock:1'] }, 'except --remove a:lock:'],
  [{ except: ['c:1'] }, 'except --add c:1'],
  [{ evict: ['page:'] }, 'evict page:'],
])('a second takeover with %j names raftcached config %s', (wanted, words) => {
  expect(() => prefixesToAdd(wanted, CONFIGURED, STORED)).toThrow(`raftcached config ${words}`)
})

test.each([
  ['new', ['old'], ['new'], true],
  ['new', ['old'], ['new', 'old'], true],
  ['new', ['old', 'new'], ['new'], true],
  ['new', ['old', 'new'], ['new', 'old'], false],
  ['old', ['new'], ['new', 'old'], false],
])('the %s key replaces %j beside a leader with %j: %s', (offered, own, accepted, isReplaced) => {
  expect(replacesKeys(offered, own, accepted)).toBe(isReplaced)
})

test.each([
  ['127.0.0.1:1 [::1]:1 /run/socket', undefined],
  ['10.0.0.1:1 127.0.0.1:2', '127.0.0.1:2'],
  ['0.0.0.0:1', '127.0.0.1:1'],
  ['10.0.0.1:1', '10.0.0.1:1'],
])('a member at %s points its application at %s', (listeners, address) => {
  const advice = describeServerLists(listeners.split(' ').map(parseListener))
  expect(advice?.match(/here (\S+),/)?.[1]).toBe(address)
})

test.each([
  ['undo', 'takeover', 'memcached'],
  ['undo', 'invite', 'standalone'],
  ['leave', 'invite', 'standalone'],
] as const)(
  '%s does not roll back a forgotten %s whose server is in use',
  (name, procedure, origin) => {
    const journal = { procedure, origin }
    const token = procedure === 'invite' ? {} : null
    const state = {
      journal,
      token,
      hasAlias: true,
      isServiceActive: true,
      isSocketActive: true,
    } as HostState
    expect(successionOf(name, journal, state)).toBe('replace')
  },
)

/** A setting takes effect, or a warning says that it does not. */
import { describe, expect, test } from 'vitest'
import { parseConfigFile } from '../../../src/options/config-file.ts'
import { parseEnvironmentFile } from '../../../src/options/environment-file.ts'
import { parseServeOptions } from '../../../src/options/parser.ts'
import { intendedPrefixes, parsePrefixes, prefixWarnings } from '../../../src/options/prefixes.ts'
import { lostLineWarnings, writtenSettings } from '../../../src/options/unit-settings.ts'
import { variableWarnings } from '../../../src/options/variable-warnings.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import { describeList } from '../../../src/protocol/cluster/eviction-settings.ts'
import { describeLostProtection } from '../../../src/protocol/cluster/lost-protection.ts'

const bySystemd = (text: string) => parseEnvironmentFile(text, 257)

describe('memcached.conf at a start', () => {
  test.each([
    ['-I 25M', { maxItemSize: 16 * MIB }, 1],
    ['-U 11211 -l 10.0.0.1', { listen: [{ host: '10.0.0.1' }] }, 1],
    ['-o ext_path=/d:1G,idle_timeout=9,temporary_ttl=5', { extended: ['idle_timeout=9'] }, 1],
    ['-m 128 MB -Y users', { memoryLimit: 128 * MIB, authFile: 'users' }, 1],
    ['-m 128megs', { memoryLimit: 128 * MIB }, 1],
    ['-d -U 11211 -m 128', { memoryLimit: 128 * MIB }, 1],
    ['-c 10k', { maxConnections: 50 }, 1],
    ["; don't use -c 9", { maxConnections: 50 }, 1],
    ['--conn=70 --napi-ids=1', { maxConnections: 70 }, 0],
    ['-t $(nproc) -M', { disableEvictions: true }, 0],
  ])('forgives %s, unlike a check', (line, options, warningCount) => {
    const bytes = Buffer.from(`-c 50\n${line}`)
    const warnings: string[] = []
    expect(parseConfigFile(bytes, 'm', (text) => warnings.push(text))).toMatchObject(options)
    expect(warnings).toEqual(Array(warningCount).fill(expect.stringMatching(/^m: line 2: /)))
    expect(() => parseConfigFile(bytes, 'm')).toThrow('line 2')
  })

  test.each([
    '-U 11211 -S',
    '-dS',
    '--enable-sas',
    '-Z',
    '-F',
    '-X',
    '-W',
    '-o ext_path=/d:1G,ssl_key=k',
    '-o drop_privileges',
    '-l notls:127.0.0.1:5',
    '-l $(hostname)',
    '–Y users',
    '-m 64 –S',
    'OPTIONS="-l 127.0.0.1"',
    '-a rw',
    '-c many',
    '-I 2g',
    '-m 2 GB',
    '–m 4096',
    'RAFTCACHED_AUTH_FILE=users',
    'keep session:',
    '-o modern ssl_chain_cert=c',
  ])('refuses %s', (line) => {
    expect(() => parseConfigFile(Buffer.from(`-c 50\n${line}`), 'm', () => {})).toThrow('line 2')
  })
})

test('a warning does not quote a stray word', () => {
  const warnings: string[] = []
  parseConfigFile(Buffer.from('-Y users anna:secret'), 'm', (text) => warnings.push(text))
  expect(warnings).toEqual([expect.not.stringContaining('secret')])
})

describe('an environment file', () => {
  const warningsOf = (text: string) => lostLineWarnings('e', writtenSettings(text), bySystemd(text))

  test.each([
    'export RAFTCACHED_KEEP=a:',
    '\ufeffRAFTCACHED_KEEP=a:',
    'RAFTCACHED_KEEP: a:',
    'raftcached_keep=a:',
    'KEEP=a:',
    '--keep a:',
    'RAFTCACHED_KEEP=a:\nRAFTCACHED_KEEP=b:',
    'TZ="UTC\nRAFTCACHED_KEEP=a:',
    Buffer.from('\ufeffRAFTCACHED_KEEP=a:', 'utf16le').toString(),
  ])('loses a line of %j, with a warning', (text) => {
    expect(warningsOf(text)).toEqual([expect.stringContaining('has no effect')])
  })

  test('may have comments, empty values, CRLF and other variables', () => {
    expect(
      warningsOf('#RAFTCACHED_SIP=a\r\nRAFTCACHED_KEEP=\r\n RAFTCACHED_KEEP = "a:"\r\nTZ=UTC'),
    ).toEqual([])
  })

  test.each([
    ['MEMORY_LIMIT="128" #more', { memoryLimit: 128 * MIB }],
    ['CACHE_MODE=0 # for now', { cacheMode: false }],
    ['REQUEST_TIMEOUT=900 # ms', { requestTimeout: 900 }],
    ['HPORT= # default', {}],
    ['KEEP=a: # all sessions', { keep: ['a:', '#'] }],
    ['AUTH_FILE=a#b', { authFile: 'a#b' }],
  ])('may have %s', (line, options) => {
    expect(parseServeOptions(bySystemd(`RAFTCACHED_${line}`))).toEqual(options)
  })

  test.each([
    ['serve', 'PIDFILE=/b', 'the unit sets --pidfile'],
    ['serve', 'BACKUP_EVERY=1h', 'ignores'],
    ['addsrv', 'TLS=1', 'ignores'],
    ['addsrv', 'ZONE=a # rack', 'comment'],
    ['backup', 'KEEP=3', 'ignores'],
    ['proxy', 'LB=a:1\nRAFTCACHED_SERVER=b:1', 'beside'],
  ] as const)('of %s gets a warning for %j', (command, line, warning) => {
    const variables = bySystemd(`RAFTCACHED_${line}`)
    const unit = { args: ['--pidfile', '/a'], names: Object.keys(variables) }
    expect(variableWarnings(command, variables, unit)).toEqual([expect.stringContaining(warning)])
  })
})

test.each([
  ['a:# PHP sessions', 'a: a:# PHP sessions', 1],
  ['a:#PHP', 'a: a:#PHP', 1],
  ['sess#PHP sessions', 'sess sess#PHP sessions', 1],
  ['a: # note', 'a: # note', 1],
  ['all# note', 'all', 1],
  ['app#sess: b:', 'app#sess: b:', 0],
  ['sess# all of them', 'sess #', 1],
  ['all # note', 'all', 0],
  ['app:#sess:', 'app:#sess:', 0],
  ['user#id cart:', 'user#id cart:', 0],
  ['user# cart#', 'user# cart#', 0],
])('--keep %j keeps %s', (text, kept, warningCount) => {
  const keep = parsePrefixes(text)
  expect(describeList(intendedPrefixes('keep', keep))).toBe(kept)
  expect(prefixWarnings({ keep })).toHaveLength(warningCount)
})

test.each([
  [{ keep: ['b:'] }, ['keep --add a:']],
  [{ keep: ['a:1'] }, ['keep --add a:']],
  [{ keep: ['a'] }, []],
  [{ except: ['a:1', 'z'] }, ['except --remove a:1']],
  [{ evict: ['all'] }, ['evict a']],
  [{ evict: [] }, []],
])('the change %j is undone by %j', (change, edits) => {
  const before = { keep: ['a:'], evict: ['a'] }
  const warnings = describeLostProtection(before, { ...before, ...change })
  expect(warnings.map((text) => text.split('raftcached config ')[1])).toEqual(edits)
})

test.each(['except', 'evict'] as const)('a comment after --%s unprotects no key', (name) => {
  const texts = parsePrefixes('session:lock: # session locks')
  expect(describeList(intendedPrefixes(name, texts))).toBe('session:lock: #')
  expect(prefixWarnings({ [name]: texts })).toHaveLength(1)
})

test('an invalid list is not cut short at a prefix with #', () => {
  expect(() => parsePrefixes('a:#1 b: c: all')).toThrow('all')
})

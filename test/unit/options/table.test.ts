/** The table of options, and the warnings that derive from it. */
import { Command } from 'commander'
import { expect, test } from 'vitest'
import { clientProgram } from '../../../bin/client/program.ts'
import { storeProgram } from '../../../bin/store/program.ts'
import { MISSING_OPTIONS } from '../../../src/options/differences.ts'
import { addOptions, parseServeOptions } from '../../../src/options/parser.ts'
import { intendedPrefixes, parsePrefixes, prefixWarnings } from '../../../src/options/prefixes.ts'
import type { OptionCommand, ServiceCommand } from '../../../src/options/row.ts'
import { SERVICE_COMMANDS } from '../../../src/options/row.ts'
import { optionsOf, variableOfFlag } from '../../../src/options/table.ts'
import { variableWarnings } from '../../../src/options/variable-warnings.ts'
import { describeList } from '../../../src/protocol/cluster/eviction-settings.ts'

const namesOf = (command: OptionCommand) => optionsOf(command).map(({ name }) => name)
const warningsOf = (command: ServiceCommand, assignment: string) => {
  const [name, value] = assignment.split('=')
  return variableWarnings(command, { [`RAFTCACHED_${name}`]: value })
}

test.each([
  ['serve', 'addsrv'],
  ['addsrv', 'serve'],
] as const)('%s lacks only the declared options of %s', (command, other) => {
  const missing = namesOf(other).filter((name) => !namesOf(command).includes(name))
  expect(missing.sort()).toEqual(MISSING_OPTIONS[command].flatMap(({ names }) => names).sort())
})

test.each(SERVICE_COMMANDS)('every option of %s comes from the table', async (name) => {
  const flagsOf = (command?: Command) => command?.options.map(({ flags }) => flags)
  expect(flagsOf((await storeProgram(name)).commands[0])).toEqual(
    flagsOf(addOptions(new Command(), name)),
  )
})

test.each([
  ['serve', 'KEEPS=secret', 'serve --help'],
  ['serve', 'TOKEN=secret', 'serve --help'],
  ['serve', 'PORT=11212', 'use RAFTCACHED_CPORT'],
  ['serve', 'MAX_CONNECTIONS=9', 'use RAFTCACHED_CONN_LIMIT'],
  ['serve', 'CIP=0.0.0.0', 'use --listen'],
  ['serve', 'DATA="/secret"', 'quotation marks'],
  ['addsrv', 'KEEP=secret', 'raftcached config'],
  ['node', 'MEMORY_LIMIT=1g', 'node --help'],
] as const)('%s warns once of %s', (command, assignment, advice) => {
  const warnings = warningsOf(command, assignment)
  expect(warnings).toEqual([expect.stringContaining(advice)])
  expect(warnings[0]).toContain(`RAFTCACHED_${assignment.split('=')[0]}`)
  expect(warnings[0]).not.toContain('secret')
})

test.each([
  'KEEP=a:',
  'KEEPS=',
  'THREADS=4',
  'PROXY=0',
  'SERVER=a:1',
  'LB=a:1',
  'TIMEOUT=9',
  'JSON=1',
  'BACKUP_KEEP=3',
  'BACKUP_WITH_CACHE=1',
  'HISTORY=a',
  'HEALTH_FILE=a',
  'PORT=tcp://10.0.0.1:11211',
  'SERVICE_HOST=a',
  'LB_SERVICE_PORT_HTTP=1',
  'PORT_11211_TCP_ADDR=a',
  'LB_PORT=udp://a:1',
])('serve does not warn of %s', (assignment) => {
  expect(warningsOf('serve', assignment)).toEqual([])
})

test('a shell may have the variables of any command that ends by itself', async () => {
  const client = clientProgram()
  const inTable = SERVICE_COMMANDS.flatMap(optionsOf).map(({ long }) => variableOfFlag(long))
  const names = [client, ...client.commands, ...(await storeProgram()).commands]
    .flatMap(({ options }) => options.flatMap(({ envVar }) => envVar ?? []))
    .filter((name) => !inTable.includes(name))
  expect(names.flatMap((name) => variableWarnings('serve', { [name]: '1' }))).toEqual([])
})

test('an invalid variable is refused, like an invalid flag', () => {
  expect(() => parseServeOptions({ RAFTCACHED_MAX_VOTERS: '4' })).toThrow('odd')
  expect(() => parseServeOptions({}, ['--max-voters', '4'])).toThrow('odd')
})

test.each([
  ['"a:"', 'a:'],
  ["'a:'", 'a:'],
  ['“a:”', 'a:'],
  ['"a:,b: c:"', 'a: b: c:'],
  ['"a:","b:"', 'a: b:'],
  ['["a:", "b:"]', 'a: b:'],
  ['[ "a:", "b:" ]', 'a: b:'],
  [`'["a:","b:"]'`, 'a: b:'],
  ['\\"a:\\"', 'a:'],
  ['`a:`', 'a:'],
  ['«a:»', 'a:'],
  ['"[a]"', '[a]'],
  ['" a: "', 'a:'],
  ['"a:*"', 'a:'],
  ['"all"', 'all'],
  ['"none"', '"none"'],
  ['""', '""'],
  ['"a:', '"a:'],
  ['{"a"', '{"a"'],
])('the prefixes %s are read as %s', (text, intended) => {
  expect(describeList(intendedPrefixes('except', parsePrefixes(text)))).toBe(intended)
})

test('keys that really begin with a quotation mark stay kept, and the operator is warned', () => {
  expect(describeList(intendedPrefixes('keep', ['"a:"']))).toBe('a: "a:"')
  expect(prefixWarnings({ keep: ['"a:"'], except: ['b:'] })).toEqual([
    expect.stringContaining('--keep'),
  ])
})

test.each(['"a:', 'a:"'])('the unmatched quotation mark in %s gets a warning', (text) => {
  expect(prefixWarnings({ keep: [text] })).toEqual([expect.stringContaining(text)])
})

test('a member is told that its options do not correct the stored list', () => {
  expect(prefixWarnings({ keep: ['"a:"'] }, true).join()).toContain('raftcached config keep')
})

test('a full list of quoted prefixes stays valid', () => {
  const prefixes = Array.from({ length: 32 }, (_, at) => `p${at}:`)
  expect(
    intendedPrefixes(
      'keep',
      prefixes.map((each) => `"${each}"`),
    ),
  ).toEqual(prefixes)
})

test('a choice may have capital letters, and the address for metrics may lack its host', () => {
  const variables = { RAFTCACHED_WHEN_FULL: 'EVICT', RAFTCACHED_METRICS_ADDRESS: ':9150' }
  expect(parseServeOptions(variables)).toMatchObject({
    whenFull: 'evict',
    metricsAddress: { host: '::', port: 9150 },
  })
  expect(() => parseServeOptions({ RAFTCACHED_WHEN_FULL: 'EVIC' })).toThrow('Allowed choices')
})

/** The standard names of a command and two flags, and the older names that must keep working. */
import { afterEach, expect, test, vi } from 'vitest'
import { wordsOf } from '../../../bin/store/completion/words.ts'
import { storeProgram } from '../../../bin/store/program.ts'

afterEach(() => vi.unstubAllEnvs())

/** Parses a command line of `store`, without running the command. */
async function parse(line: string, environment: Record<string, string> = {}) {
  for (const [name, value] of Object.entries(environment)) vi.stubEnv(name, value)
  const args = line.split(' ')
  const program = await storeProgram(args[0])
  let parsed: Record<string, unknown> = {}
  for (const command of program.commands) {
    command.exitOverride().action(() => {
      parsed = { command: command.name(), ...command.opts() }
    })
  }
  await program.exitOverride().parseAsync(args, { from: 'user' })
  return parsed
}

test.each([
  ['transfer-leadership', {}, { command: 'transfer-leadership' }],
  ['hand-over', {}, { command: 'transfer-leadership' }],
  ['passwd anna --role read', {}, { role: 'read' }],
  ['passwd anna --right read', {}, { role: 'read' }],
  ['passwd anna --right=admin', {}, { role: 'admin' }],
  ['up --replicas 3', {}, { copies: 3 }],
  ['up --copies 3', {}, { copies: 3 }],
  ['up -k 3', {}, { copies: 3 }],
  ['up', { RAFTCACHED_REPLICAS: '3' }, { copies: 3 }],
  ['up', { RAFTCACHED_COPIES: '3' }, { copies: 3 }],
  ['up --copies 3', { RAFTCACHED_REPLICAS: '5' }, { copies: 3 }],
  ['up --replicas 3', { RAFTCACHED_COPIES: '5' }, { copies: 3 }],
])('store %s with %j', async (line, environment, expected) => {
  expect(await parse(line, environment)).toMatchObject(expected)
})

test('no variable sets a role', async () => {
  const environment = { RAFTCACHED_ROLE: 'admin', RAFTCACHED_RIGHT: 'admin' }
  expect(await parse('passwd anna', environment)).toEqual({ command: 'passwd' })
})

test('completion offers both names', async () => {
  const { commands } = wordsOf(await storeProgram())
  const words = commands.flatMap(({ names, flags }) => [names, ...flags.map((flag) => flag.names)])
  const both = ['transfer-leadership', 'hand-over', '--replicas', '--copies', '--role', '--right']
  expect(words.flat()).toEqual(expect.arrayContaining(both))
})

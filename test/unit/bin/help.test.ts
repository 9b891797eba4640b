/** What `--help` says, of every command of both programs. */
import { readFileSync } from 'node:fs'
import type { Command } from 'commander'
import { describe, expect, test } from 'vitest'
import { client, store } from '../../support/bin/programs.ts'

function helpOf(command: Command): string {
  let text = ''
  command.configureOutput({
    writeOut: (part) => {
      text += part
    },
  })
  command.outputHelp()
  return text
}

test('both programs are covered', () => {
  expect([store.name(), client.name()]).toEqual(['raftcached', 'raftcached client'])
  expect(store.commands.map((command) => command.name())).toContain('status')
  expect(client.commands.map((command) => command.name())).toContain('get')
})

test.each([store, client])('a program says which version is installed', (program) => {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
  expect(program.version()).toBe(version)
  expect(helpOf(program)).toMatch(/ -V, --version +print the version\n/)
})

/** Meant where no command is typed. */
const DEFAULT = 'raftcached client prompt'

const commands = [store, client].flatMap((program) =>
  program.commands.map((command) => [`${program.name()} ${command.name()}`, command] as const),
)

describe.each(commands)('%s', (name, command) => {
  const help = helpOf(command)

  test('ends with an example of itself', () => {
    const [, examples = ''] = /\nExamples?:\n((?: {2}.*\n)+)$/.exec(help) ?? []
    expect(examples).toContain(name === DEFAULT ? 'client' : name)
  })

  test('lists each flag once, in groups of at most ten', () => {
    const groups = command
      .helpInformation()
      .split('\n\n')
      .map((group) => group.match(/(?<=^ {2}(-\S+, )?)--[a-z-]+(?= )/gm) ?? [])
    const flags = command.options.filter(({ hidden }) => !hidden).map(({ long }) => long)
    expect(groups.flat().sort()).toEqual([...flags, '--help'].sort())
    expect(groups.filter((group) => group.length > 10)).toEqual([])
  })

  test('says what it is for', () => {
    expect(command.description()).not.toBe('')
  })
})

test('serve begins with its common flags', () => {
  const serve = store.commands.find((command) => command.name() === 'serve')
  expect(serve?.helpInformation().split('\n\n')[2]).toMatch(/^Common options:\n {2}-p, .* --keep /s)
})

test('every flag names its variable, except command-line-only flags', () => {
  const flags = [store, client].flatMap(({ commands }) =>
    commands.flatMap(({ options }) => options),
  )
  const without = flags.filter(({ envVar }) => envVar === undefined).map(({ long }) => long)
  expect(new Set(without)).toEqual(
    new Set([
      '--force',
      '--accept-outdated',
      '--check',
      '--cookie',
      '--add',
      '--remove',
      '--undo',
      '--apply-addresses',
      '--yes',
      '--keep',
      '--keep-id',
      '--except',
      '--except-suffix',
      '--scan',
      '--evict',
      '--role',
      '--put',
      '--val',
      '--get',
      '--overwrite',
      '--live',
      '--no-cache-mode',
      '--key',
      '--dry-run',
      '--all',
      '--prefix',
      '--follow',
      '--replace',
      '--resume',
      '--state',
      '--from-memcached',
      '--to-memcached',
    ]),
  )
  const status = store.commands.find((command) => command.name() === 'status')
  const text = status ? helpOf(status).replace(/\s+/g, ' ') : ''
  expect(text).toContain('(default: 5002, env: RAFTCACHED_LBPORT)')
  expect(text).toContain('(env: RAFTCACHED_AUTH_FILE)')
})

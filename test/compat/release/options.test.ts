/**
 * Every flag and variable in the help of the newest release resolves to the same value as there.
 *
 * options.jsonl has one line for each entry of that help, with what the release made of sample
 * values. To record the file again, set RECORD_FROM to a built checkout of the release.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Command } from 'commander'
import { expect, test, vi } from 'vitest'
import { clientProgram } from '../../../bin/client/program.ts'
import { storeProgram } from '../../../bin/store/program.ts'
import { parseServeOptions } from '../../../src/options/parser.ts'
import { defaultsOf, optionsOf } from '../../../src/options/table.ts'
import { ROOT } from '../../support/root.ts'

const FILE = join(ROOT, 'test/testdata/release/manual/options.jsonl')
const VALUES = [
  '0',
  '3',
  '770',
  '70000',
  '2m',
  'a:1',
  'A:1,[::1]:2',
  '/a',
  'modern',
  '{hex:32}',
  'a,b,c',
]
const SWITCH_WORDS = ['1', 'Yes', '0', 'off']
const REQUIRED: Record<string, Record<string, string>> = {
  'store node': { SOCKET_ADDRESS: 'a:8080', VIEW: 'a:8080' },
  'store recover': { RAFTCACHED_DATA: 'a' },
}

/** The text that was given, and the resulting value. A text that the release refused is absent. */
type Results = Record<string, unknown>

interface Entry {
  command: string
  names: string[]
  variable?: string | undefined
  default: unknown
  byFlag: Results
  byVariable: Results
}

/** The defaults for which the changelog has a step. */
const NEW_DEFAULTS: Record<string, unknown> = { '--no-possible-sessions': null }

const CURRENT = { storeProgram, clientProgram }

/** Parses a command line up to its action. @returns the option's value; undefined after an error. */
async function resolved(
  programs: typeof CURRENT,
  { command: path, names }: Entry,
  args: string[],
  variables: Record<string, string> = {},
) {
  for (const [name, value] of Object.entries({ ...REQUIRED[path], ...variables }))
    vi.stubEnv(name, value)
  const [first, name = ''] = path.split(' ')
  const program = first === 'client' ? programs.clientProgram() : await programs.storeProgram(name)
  const command = program.commands.find((each) => each.name() === (name || 'get')) as Command
  const owner = name ? command : program
  const option = owner.options.find(({ long }) => long === names.at(-1))
  let value: unknown
  for (const each of [program, command]) each.exitOverride().configureOutput({ writeErr: () => {} })
  program.hook('preAction', () => {
    value = option && JSON.parse(JSON.stringify(owner.opts()[option.attributeName()] ?? null))
    throw new Error('parsed')
  })
  const operands = command.registeredArguments
    .filter(({ required }) => required)
    .map(({ argChoices }) => argChoices?.[0] ?? '1')
  await program.parseAsync([command.name(), ...operands, ...args], { from: 'user' }).catch(() => {})
  vi.unstubAllEnvs()
  return value
}

async function record(checkout: string) {
  const released: typeof CURRENT = {
    ...(await import(`${checkout}/dist/bin/store/program.js`)),
    ...(await import(`${checkout}/dist/bin/client/program.js`)),
  }
  const client = released.clientProgram()
  const commands = [
    ...(await released.storeProgram()).commands.map(
      (each) => [`store ${each.name()}`, each] as const,
    ),
    ...client.commands.map((each) => [`client ${each.name()}`, each] as const),
    ['client', client] as const,
  ]
  const lines = []
  for (const [path, command] of commands) {
    const help = command.configureHelp({ helpWidth: 1_000 }).helpInformation()
    for (const [line, flags = '', placeholder] of help.matchAll(
      /^ {2}((?:-[\w-]+, )?--[\w-]+)( [<[])?.*/gm,
    )) {
      if (/--(help|version)$/.test(flags)) continue
      const [names, variable] = [flags.split(', '), /env: (\w+)/.exec(line)?.[1]]
      const entry: Entry = {
        command: path,
        names,
        variable,
        default: null,
        byFlag: {},
        byVariable: {},
      }
      const values = /choices: (.*")/.exec(line)?.[1]?.match(/[\w-]+/g) ?? VALUES
      entry.default = await resolved(released, entry, [])
      for (const text of placeholder ? values : [''])
        entry.byFlag[text] = await resolved(
          released,
          entry,
          [names[0] as string, text].filter(Boolean),
        )
      // 0.9.0 skips a few invalid variables with a warning, which its manual does not promise.
      const valid = values.filter((text) => entry.byFlag[text] !== undefined)
      for (const text of variable ? ['', ...(placeholder ? valid : SWITCH_WORDS)] : [])
        entry.byVariable[text] = await resolved(released, entry, [], { [variable as string]: text })
      lines.push(`${JSON.stringify(entry)}\n`)
    }
  }
  writeFileSync(FILE, lines.join(''))
}

if (process.env.RECORD_FROM) await record(process.env.RECORD_FROM)
const entries = readFileSync(FILE, 'utf8')
  .trim()
  .split('\n')
  .map((line): Entry => JSON.parse(line))

test.each([...new Set(entries.map(({ command }) => command))])(
  '%s keeps its flags, variables and defaults',
  async (path) => {
    for (const entry of entries.filter(({ command }) => command === path)) {
      const { names, variable = '', byFlag, byVariable } = entry
      expect(byFlag, `${names}`).not.toEqual({})
      const now = (value: unknown) =>
        value === entry.default && `${names}` in NEW_DEFAULTS ? NEW_DEFAULTS[`${names}`] : value
      expect(await resolved(CURRENT, entry, []), `${names}`).toEqual(now(entry.default))
      for (const [text, value] of Object.entries(byFlag)) {
        for (const name of names)
          expect(
            await resolved(CURRENT, entry, [name, text].filter(Boolean)),
            `${name} ${text}`,
          ).toEqual(value)
      }
      for (const [text, value] of Object.entries(byVariable))
        expect(
          await resolved(CURRENT, entry, [], { [variable]: text }),
          `${variable}=${text}`,
        ).toEqual(now(value))
    }
  },
)

test('the commands that read serve.env find the same values as the server', () => {
  const options = optionsOf('serve').filter(({ isRefusedInFile }) => !isRefusedInFile)
  for (const { name, variable } of options) {
    const entry = entries.find(
      (each) => each.command === 'store serve' && each.variable === variable,
    )
    for (const [text, value] of Object.entries(entry?.byVariable ?? {})) {
      const flags: Results = {
        ...defaultsOf('serve'),
        ...parseServeOptions({ [variable as string]: text }),
      }
      expect(flags[name] ?? null, `${variable}=${text}`).toEqual(value)
    }
  }
})

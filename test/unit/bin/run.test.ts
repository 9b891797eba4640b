import { InvalidArgumentError } from 'commander'
import { expect, test } from 'vitest'
import { createProgram } from '../../../bin/lib/environment.ts'
import { storeProgram } from '../../../bin/store/program.ts'
import { explain } from '../../../src/admin/explain.ts'
import { printable } from '../../../src/protocol/printable.ts'
import { store } from '../../support/bin/programs.ts'

test('raftcached up refuses a cluster that would wait forever for a second server', () => {
  const up = store.commands.find((command) => command.name() === 'up')
  const servers = up?.options.find(({ long }) => long === '--servers')
  expect(servers?.parseArg?.('2', 3)).toBe(2)
  for (const count of ['1', '0', 'two']) {
    expect(() => servers?.parseArg?.(count, 3)).toThrow(InvalidArgumentError)
  }
})

test.each([
  ['up', '--memory-limit'],
  ['up', '--disk-reserve'],
  ['addsrv', '--memory-limit'],
  ['addsrv', '--disk-reserve'],
  ['addsrv', '--client-memory'],
])('store %s %s refuses a small size without a unit', (name, flag) => {
  const command = store.commands.find((command) => command.name() === name)
  const parse = (text: string) =>
    command?.options.find(({ long }) => long === flag)?.parseArg?.(text, 0)
  for (const text of ['64', '0.5', '32768']) expect(() => parse(text)).toThrow(`mean ${text}m`)
  expect(['64m', '67108864'].map(parse)).toEqual([2 ** 26, 2 ** 26])
  if (flag !== '--client-memory') expect(['0', '64b', '1k'].map(parse)).toEqual([0, 64, 1024])
})

test('an error with a numeric code is explained by its message', () => {
  expect(explain(Object.assign(new Error('Command failed'), { code: 1 }))).toBe('Command failed')
  expect(explain(new DOMException('too late', 'TimeoutError'))).toBe('too late')
})

test('an error is one line, with untrusted text escaped exactly once', () => {
  const path = 'a\nb\x1b[2J\u202e'
  expect(explain(new Error(`${path} is not there`))).toBe(
    'a\\nb\\x1b[2J\\xe2\\x80\\xae is not there',
  )
  expect(explain(new Error(`no such key: ${printable(Buffer.from('\\\n'))}`))).toBe(
    'no such key: \\\\\\n',
  )
  const error = Object.assign(new Error('no module\nRequire stack:'), { code: 'ERR_X' })
  expect(explain(error)).toBe('no module')
})

test('mistyped input stays on one line', async () => {
  const written: string[] = []
  const program = createProgram('store').exitOverride()
  program.configureOutput({ writeErr: (text) => written.push(text) })
  program.command('status')
  const typed = program.parseAsync(['node', 'store', 'statu\n\x1b[2J'])
  await expect(typed).rejects.toThrow()
  expect(written.join('')).toMatch(/^error: unknown command 'statu\\n\\x1b\[2J'\n/)
  written.length = 0
  await expect(program.parseAsync(['node', 'store', 'statu'])).rejects.toThrow()
  expect(written.join('')).toBe("error: unknown command 'statu'\n(Did you mean status?)\n")
})

async function errorFor(word: string): Promise<string> {
  const written: string[] = []
  const program = (await storeProgram(word)).exitOverride()
  program.configureOutput({ writeErr: (text) => written.push(text) })
  await expect(program.parseAsync([word, 'k', '--json'], { from: 'user' })).rejects.toMatchObject({
    exitCode: 1,
  })
  return written.join('')
}

test.each(['get', 'set', 'delete', 'export'])('raftcached %s suggests the client', async (word) => {
  expect(await errorFor(word)).toBe(
    `error: unknown command '${word}'\n(Did you mean client ${word}?)\n`,
  )
})

test.each([
  ['leader', '(Did you mean status?)'],
  ['start', '(Did you mean up?)'],
  ['ls', '(Did you mean client keys?)'],
  ['down', 'press Ctrl-C'],
  ['stauts', '(Did you mean status?)'],
  ['Status', '(Did you mean status?)'],
])('raftcached %s is answered with: %s', async (word, hint) => {
  expect(await errorFor(word)).toContain(hint)
})

test.each(['save', 'login', 'remote', 'restart', 'discover', 'move', 'share', 'init', 'handover'])(
  'raftcached %s suggests nothing, because the nearest command may do damage',
  async (word) => {
    expect(await errorFor(word)).not.toContain('Did you mean')
  },
)

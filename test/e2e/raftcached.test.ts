/** The `raftcached` command: both programs behind one name. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { client, store } from '../support/bin/programs.ts'
import { commandPath } from '../support/processes.ts'

const run = promisify(execFile)
const RAFTCACHED = commandPath('store').replace(/store\.js$/, 'raftcached.js')

async function said(...args: string[]): Promise<string> {
  return (await run(process.execPath, [RAFTCACHED, ...args])).stdout
}

test('its help lists the commands of store and client on one screen', async () => {
  const help = await said('--help')
  const [ofStore, ofClient = ''] = help.split('Use it:')
  const lines = help.trimEnd().split('\n')
  expect(lines.length).toBeLessThan(24)
  expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(80)
  const wordsOf = (text = '') => text.match(/[a-z][a-z-]*/g)
  const hasName = ['prompt', 'help'] // without a word, and everywhere
  for (const [program, text] of [[store, ofStore] as const, [client, ofClient] as const]) {
    const names = program.commands.map((command) => command.name())
    expect(wordsOf(text)).toEqual(
      expect.arrayContaining(names.filter((name) => !hasName.includes(name))),
    )
  }
})

test.each([
  ['up', 'Usage: raftcached up [options]', 'raftcached up --servers 5'],
  ['client', 'Usage: raftcached client [options] [command]', 'raftcached client set greeting'],
  [
    'client get',
    'Usage: raftcached client get [options] <key...>',
    'raftcached client get greeting',
  ],
])('%s: help shows the command as it was invoked', async (command, usage, example) => {
  for (const args of [`${command} --help`, `help ${command}`]) {
    const help = await said(...args.split(' '))
    expect(help.split('\n')[0]).toBe(usage)
    expect(help).toContain(`\n  ${example}`)
  }
})

test.each([
  ['store', 'status'],
  ['client', 'get'],
] as const)('the usage line of %s names it', async (name, command) => {
  const { stdout } = await run(process.execPath, [commandPath(name), command, '--help'])
  expect(stdout).toContain(`Usage: ${name} ${command} [options]`)
})

test('it runs the commands of both store and client', async () => {
  expect(await said('--version')).toBe(await said('client', '--version'))
  const failed = { code: 5, stderr: expect.stringContaining('127.0.0.1:1 ') }
  await expect(said('client', 'get', 'k', '--server', '127.0.0.1:1')).rejects.toMatchObject(failed)
  await expect(said('status', '--server', '127.0.0.1:1')).rejects.toMatchObject({ code: 1 })
})

test('bash completes its commands', async () => {
  const driver = `
    source <("$0" "$1" completion bash); shift
    COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1))
    _raftcached_complete
    printf '%s\\n' "\${COMPREPLY[@]}"`
  const offered = async (...words: string[]) => {
    const args = ['--norc', '--noprofile', '-c', driver, process.execPath, RAFTCACHED, ...words]
    return (await run('bash', args)).stdout.trim().split('\n')
  }
  expect(await offered('raftcached', '')).toEqual(expect.arrayContaining(['up', 'client']))
  expect(await offered('raftcached', 're')).toEqual(['remove', 'recover', 'restore'])
  expect(await offered('raftcached', 'client', 'ge')).toEqual(['get', 'gets'])
  expect(await offered('raftcached', 'client', 'get', '--lbp')).toEqual(['--lbport'])
})

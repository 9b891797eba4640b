/** The `raftcached` command: both programs behind one name. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { store } from '../support/bin/programs.ts'
import { commandPath } from '../support/processes.ts'

const run = promisify(execFile)
const RAFTCACHED = commandPath('store').replace(/store\.js$/, 'raftcached.js')

async function said(...args: string[]): Promise<string> {
  return (await run(process.execPath, [RAFTCACHED, ...args])).stdout
}

test('its help has one line for each command, in short groups', async () => {
  const help = await said('--help')
  const groups = help.split('\n\n').map((text) => text.match(/(?<=^ {2})\w\S*(?= {2,}\w)/gm) ?? [])
  const names = ['client', ...store.commands.map((command) => command.name())]
  expect(groups.flat().sort()).toEqual(names.sort())
  expect(groups.flat().slice(0, 5)).toEqual(['takeover', 'status', 'client', 'serve', 'up'])
  expect(groups.filter((group) => group.length > 8)).toEqual([])
  expect(help.split('\n').filter((line) => line.length > 80)).toEqual([])
  expect(help).toContain('raftcached client --help')
})

test('store is a short name, with the same help and the same commands', async () => {
  const short = async (...args: string[]) =>
    (await run(process.execPath, [commandPath('store'), ...args])).stdout
  expect(await short('--help')).toBe((await said('--help')).replace('raftcached', 'store'))
  expect(await short('client', 'get', '--help')).toContain('Usage: store client get')
})

test('the help of serve tells --join from the command join', async () => {
  const help = (await said('serve', '--help', '--verbose')).replace(/\s+/g, ' ')
  expect(help).toMatch(/--join <list> [^<]* not the command raftcached join/)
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

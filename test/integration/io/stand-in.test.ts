/**
 * The stand-in of a small server, without systemd. A script takes the place of systemd-notify, and another
 * that of setsid. The second is the stand-in's parent, and so learns its exit status.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { build } from 'rolldown'
import { beforeAll, expect, onTestFinished, test } from 'vitest'
import { suiteDirectory } from '../../support/directories.ts'
import { eventually } from '../../support/eventually.ts'
import { ROOT } from '../../support/root.ts'

const directory = suiteDirectory()
const MODULE = join(directory, 'stand-in.mjs')
const SERVER = `import { appointStandIn } from '${MODULE}'
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM', 'SIGURG', 'SIGUSR1'])
    process.on(signal, () => console.log(signal))
  const standIn = await appointStandIn().catch((error) => console.log(error.message))
  console.log('ready')
  process.stdin.on('data', (code) => eval(String(code)))`
/** A shell would ignore SIGINT in a background job. */
const SETSID = `#!/usr/bin/perl
  exit if fork; shift; exec @ARGV if !fork;
  require POSIX; POSIX::close($_) for 3, 4;
  wait; open my $file, '>', 'status'; print $file $? & 127 ? 'signal ' . ($? & 127) : $? >> 8`

beforeAll(async () => {
  const input = join(ROOT, 'src/io/stand-in.ts')
  await build({ input, platform: 'node', output: { file: MODULE } })
})

// biome-ignore lint/suspicious/noTemplateCurlyInString: this is shell
async function start(notify = 'echo ${1#--pid=} >pid') {
  const cwd = mkdtempSync(join(directory, 'run-'))
  writeFileSync(join(cwd, 'setsid'), SETSID, { mode: 0o755 })
  writeFileSync(join(cwd, 'systemd-notify'), `#!/bin/sh\n${notify}`, { mode: 0o755 })
  const env = { PATH: `${cwd}:${process.env.PATH}` }
  const server = spawn(process.execPath, ['--input-type=module', '-e', SERVER], { cwd, env })
  onTestFinished(() => void server.kill('SIGKILL'))
  const lines = createInterface(server.stdout)[Symbol.asyncIterator]()
  const nextLine = async () => (await lines.next()).value
  const read = (name: string) => readFileSync(join(cwd, name), 'utf8')
  return {
    server,
    nextLine,
    firstLine: await nextLine(),
    signal: (name: string) => process.kill(Number(read('pid')), name),
    subshell: () => Number(execFileSync('pgrep', ['-P', read('pid').trim(), '-x', 'sh'])),
    status: () => eventually('the exit of the stand-in', () => read('status')),
  }
}

test('signals reach the server, even a frozen one, and its status comes back', async () => {
  const { server, nextLine, signal, status } = await start()
  server.kill('SIGSTOP')
  for (const name of ['SIGHUP', 'SIGINT', 'SIGTERM', 'SIGURG', 'SIGUSR1']) {
    signal(name)
    expect(await nextLine()).toBe(name)
  }
  server.stdin.write('process.exit(78)')
  expect(await status()).toBe('78')
})

test('a stop ends the stand-in although all processes were frozen', async () => {
  const { server, nextLine, signal, subshell, status } = await start()
  server.kill('SIGSTOP')
  process.kill(subshell(), 'SIGSTOP')
  signal('SIGTERM')
  expect(await nextLine()).toBe('SIGTERM')
  server.stdin.write('process.exit(0)')
  expect(await status()).toBe('0')
})

test('SIGPIPE ends neither the stand-in nor its server', async () => {
  const { nextLine, signal } = await start()
  signal('SIGPIPE')
  signal('SIGHUP')
  expect(await nextLine()).toBe('SIGHUP')
})

test('a killed server kills its stand-in', async () => {
  const { server, status } = await start()
  server.kill('SIGKILL')
  expect(await status()).toBe('signal 9')
})

test('a killed stand-in kills its server', async () => {
  const { server, signal } = await start()
  signal('SIGKILL')
  expect(await once(server, 'exit')).toEqual([null, 'SIGKILL'])
})

test('a dismissed stand-in succeeds, and the server goes on', async () => {
  const { server, status } = await start()
  server.stdin.write('standIn.dismiss()')
  expect(await status()).toBe('0')
  server.stdin.write('setTimeout(() => process.exit(3), 50)')
  expect(await once(server, 'exit')).toEqual([3, null])
})

test('a server goes on without a stand-in if systemd cannot be told', async () => {
  const { firstLine, nextLine } = await start('exit 1')
  expect([firstLine, await nextLine()]).toEqual(['setsid or systemd-notify has failed', 'ready'])
})

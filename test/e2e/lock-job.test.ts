/** What `raftcached client lock` does to the processes of its command, with real signals and terminals. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, type TestContext, test } from 'vitest'
import { readProcess } from '../../bin/client/job/process-table.ts'
import { type Client, connect } from '../../src/client/client.ts'
import { eventually } from '../support/eventually.ts'
import { commandPath } from '../support/processes.ts'
import { TestStandalone } from '../support/standalone.ts'
import { KEYS, Terminal } from '../support/terminal.ts'

const CTRL_Z = '\x1a'
/** Records its process ID and waits. It ends by itself if a test fails. */
const WORKER = `sh -c 'echo $$ >>"$0"; exec sleep 60' "$0.pids"`
/** Five workers: a child, three orphans that each hide in their own way, and one that ignores SIGTERM. */
const FAMILY = `
  ${WORKER} &
  (setsid ${WORKER} &)
  (setsid env -i ${WORKER} &)
  bash -c 'setsid "$@" 31<&- &' bash ${WORKER}
  (trap '' TERM; ${WORKER}) &
  wait`
const FAMILY_SIZE = 5

let server: TestStandalone
let client: Client
let jobCount = 0

beforeAll(async () => {
  server = await TestStandalone.prepare()
  await server.start()
  client = await connect({ servers: [server.address] })
})

afterAll(async () => {
  await client.close()
  await server.stop()
})

/** A shell script under a lock of its own. The script's `$0` is a prefix for its files. */
function prepare({ onTestFinished }: TestContext, script: string) {
  const name = `job${++jobCount}`
  const path = join(server.directory, name)
  writeFileSync(path, script)
  const lines = (suffix: string) => {
    const file = `${path}.${suffix}`
    return existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : []
  }
  const workers = () => lines('pids').flatMap((pid) => readProcess(Number(pid)) ?? [])
  onTestFinished(() => {
    for (const { pid } of workers()) process.kill(pid, 'SIGKILL')
  })
  const lock = [process.execPath, commandPath('client'), 'lock', '--server', server.address]
  return {
    name,
    words: [...lock, name, '--', 'sh', path],
    lines,
    workers,
    started: (count: number) => eventually('the workers', async () => workers().length === count),
  }
}

function start([program = '', ...args]: readonly string[]) {
  const child = spawn(program, args, { stdio: 'ignore', detached: true })
  return { child, status: once(child, 'exit').then(([code, signal]) => code ?? signal) }
}

describe.concurrent('without a terminal', () => {
  test('SIGTERM ends all descendants before the lock is released', async (context) => {
    const job = prepare(context, FAMILY)
    const { child, status } = start(job.words)
    await job.started(FAMILY_SIZE)
    child.kill('SIGTERM')
    const next = await client.lock(job.name)
    expect(job.workers()).toEqual([])
    await next.release()
    expect(await status).toBe(143)
  })

  test('a lost lock ends all descendants', async (context) => {
    const job = prepare(context, FAMILY)
    const { status } = start(job.words)
    await job.started(FAMILY_SIZE)
    await client.delete(job.name)
    expect([await status, job.workers()]).toEqual([4, []])
  })

  test('a lost lock ends a job that keeps moving to new processes', async (context) => {
    const job = prepare(
      context,
      `trap '' TERM
      echo hop >>"$0.hops"
      sleep 0.02
      [ "$(wc -l <"$0.hops")" -lt 1000 ] && { setsid sh "$0" hop & }
      [ "$1" ] || ${WORKER}`,
    )
    const { status } = start(job.words)
    await job.started(1)
    await client.delete(job.name)
    await status
    const hops = job.lines('hops')
    await delay(300)
    expect(job.lines('hops')).toEqual(hops)
  })

  test.for([
    ['exit 3', 3, 1],
    ['kill -KILL $$', 137, 0],
  ] as const)('%s gives status %i and leaves %i workers', async ([end, code, count], context) => {
    const job = prepare(context, `${WORKER} & until [ -s "$0.pids" ]; do sleep 0.05; done; ${end}`)
    expect([await start(job.words).status, job.workers().length]).toEqual([code, count])
  })

  test('other signals reach the command, and spare its children', async (context) => {
    const signals = ['USR1', 'USR2', 'ALRM', 'VTALRM', 'ABRT', 'WINCH']
    const traps = signals.map((name) => `trap 'echo ${name} >>"$0.got"' ${name}`).join('\n')
    const job = prepare(context, `${traps}\n${WORKER} &\nuntil wait; do :; done`)
    const { child, status } = start(job.words)
    await job.started(1)
    for (const name of signals) {
      child.kill(`SIG${name}` as NodeJS.Signals)
      await eventually(name, async () => job.lines('got').includes(name))
    }
    expect(job.workers()).toHaveLength(1)
    child.kill('SIGTERM')
    await status
  })

  test('under nohup, a hangup of the process group ends nothing', async (context) => {
    const job = prepare(context, `trap 'exit 7' USR1; ${WORKER} & wait`)
    const { child, status } = start(['nohup', ...job.words])
    await job.started(1)
    process.kill(-Number(child.pid), 'SIGHUP')
    child.kill('SIGUSR1')
    expect([await status, job.workers().length]).toEqual([7, 1])
  })

  test('a hangup stops a job that bash started without nohup', async (context) => {
    const job = prepare(context, `echo $PPID >"$0.holder"; ${WORKER} & wait`)
    const { status } = start(['bash', '-c', '"$@"; exit $?', 'bash', ...job.words])
    await job.started(1)
    process.kill(Number(job.lines('holder')[0]), 'SIGHUP')
    expect([await status, job.workers()]).toEqual([129, []])
  })
})

describe.concurrent('on a terminal', () => {
  function shell({ onTestFinished }: TestContext): Terminal {
    const terminal = new Terminal(['bash', '--norc', '-i'], { HISTFILE: '/dev/null' })
    onTestFinished(() => terminal.kill())
    return terminal
  }

  test('the command reads the terminal, and Ctrl-Z and Ctrl-C affect all', async (context) => {
    const job = prepare(
      context,
      `trap 'echo INT >>"$0.got"; exit 5' INT
      (setsid ${WORKER} &)
      while read line </dev/tty; do echo "read <$line>"; done`,
    )
    const terminal = shell(context)
    const isSuspended = () => job.workers()[0]?.isSuspended
    terminal.type(job.words.join(' '), KEYS.enter)
    await job.started(1)
    terminal.type('one', KEYS.enter)
    await terminal.until('read <one>')

    terminal.type(CTRL_Z)
    await terminal.until('Stopped')
    await eventually('the worker is suspended', async () => isSuspended())
    terminal.type('fg', KEYS.enter)
    await eventually('the worker continues', async () => isSuspended() === false)
    terminal.type('two', KEYS.enter)
    await terminal.until('read <two>')

    terminal.type(KEYS.ctrlC)
    await eventually('the release', async () => (await client.get(job.name)) === null)
    expect([job.lines('got'), job.workers()]).toEqual([['INT'], []])
    terminal.type('echo "status $?"', KEYS.enter)
    await terminal.until('status 5')
  })

  test('the command keeps the terminal if hangups are ignored', async (context) => {
    const job = prepare(context, 'kill -HUP $$; [ -t 0 ] && [ -t 1 ]; echo $? >"$0.got"')
    const terminal = shell(context)
    terminal.type(`cd ${server.directory}; trap '' HUP; ${job.words.join(' ')}`, KEYS.enter)
    await eventually('the result', async () => job.lines('got').length > 0)
    expect(job.lines('got')).toEqual(['0'])
  })

  test('closing the terminal ends all descendants and releases the lock', async (context) => {
    const job = prepare(context, `(trap '' HUP; setsid ${WORKER} &); ${WORKER}`)
    const terminal = shell(context)
    terminal.type(job.words.join(' ').replace(' -- ', ' --expires 600 -- '), KEYS.enter)
    await job.started(2)
    await terminal.kill()
    await eventually('the release', async () => (await client.get(job.name)) === null)
    expect(job.workers()).toEqual([])
  })
})

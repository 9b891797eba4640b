/** What becomes of processes in the foreground when nobody reads them, or their session ends. */
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { commandPath, io, kill, makeDirectory } from '../support/processes.ts'
import { KEYS, Terminal } from '../support/terminal.ts'
import { TextClient } from '../support/text-client.ts'

const store = commandPath('store')

let directory: string
let port: number
let terminal: Terminal | null = null
const started: ChildProcess[] = []

beforeEach(async () => {
  directory = makeDirectory()
  port = await freePorts(10)
})

afterEach(async () => {
  await terminal?.kill()
  terminal = null
  for (const child of started.splice(0)) await kill(child)
  await eventually('no server left', async () => (await connect(port)) === null)
  rmSync(directory, { recursive: true, force: true })
})

async function connect(to: number): Promise<TextClient | null> {
  const client = await TextClient.connect(to)
  client?.close()
  return client
}

const serverFlags = () => ['--cport', port, '--sport', port + 1, '--data', join(directory, 'srv')]
const upFlags = () => [
  '--cport',
  port,
  '--sport',
  port + 3,
  '--lbcport',
  port + 6,
  '--lbsport',
  port + 7,
  '--data',
  join(directory, 'data'),
]

function startWithoutTerminal(script: string, ...args: (string | number)[]): ChildProcess {
  const command = [process.execPath, store, ...args.map(String)]
  const child = spawn('sh', ['-c', script, ...command], { stdio: ['ignore', 'pipe', 'pipe'] })
  started.push(child)
  return child
}

function startOnTerminal(...args: (string | number)[]): Terminal {
  terminal = new Terminal([process.execPath, store, ...args.map(String)])
  return terminal
}

/** Has a server log something, and asks whether it is still there. */
async function logAndAnswer(): Promise<void> {
  const client = await eventually('the server', () => TextClient.connect(port))
  expect(await client.request('cache_memlimit 100\r\n')).toBe('OK')
  expect(await client.request('mn\r\n')).toBe('MN')
  client.close()
}

test('a server keeps running when its log output is full, and stops gracefully', async () => {
  const child = startWithoutTerminal(
    'timeout 0.3 cat /dev/zero >&2; exec "$0" "$@"',
    'addsrv',
    ...serverFlags(),
  )
  await logAndAnswer()
  const exited = new Promise((resolve) => child.once('exit', resolve))
  child.kill('SIGTERM')
  expect(await exited).toBe(0)
})

test('a server keeps running while its terminal is stopped, and no line is lost', async () => {
  const screen = startOnTerminal('addsrv', ...serverFlags())
  await screen.until('for clients at')
  screen.type(KEYS.ctrlS)
  await logAndAnswer()
  screen.type(KEYS.ctrlQ)
  await screen.until('a client set the memory limit')
  screen.type(KEYS.ctrlC)
  expect(await screen.ended()).toBe(0)
})

test('the end of a session stops only the processes that had a terminal', async () => {
  const child = startWithoutTerminal('exec "$0" "$@"', 'addsrv', ...serverFlags())
  await logAndAnswer()
  child.kill('SIGHUP')
  await logAndAnswer()
  await kill(child, 'SIGTERM')
  expect(child.exitCode).toBe(0)

  const screen = startOnTerminal('addsrv', ...serverFlags())
  await screen.until('for clients at')
  await screen.kill()
  await eventually('its end', async () => (await connect(port)) === null)
})

test.each(['addsrv', 'up'])(
  'store %s stops gracefully although its terminal is gone',
  async (command) => {
    // Leads the session, tells it what a terminal that goes tells its leader, and says how it ended.
    const session = join(directory, 'session.sh')
    const lines = [
      '"$@" &',
      "trap 'kill -HUP $!' HUP",
      'wait $!',
      'wait $!',
      `echo $? >${directory}/status`,
    ]
    writeFileSync(session, `${lines.join('\n')}\n`)
    const flags = command === 'up' ? upFlags() : serverFlags()
    const words = ['sh', session, process.execPath, store, command, ...flags.map(String)]
    terminal = new Terminal(words)
    await terminal.until(command === 'up' ? 'Press Ctrl-C to stop the cluster' : 'for clients at')
    await terminal.kill()
    const status = await eventually('its end', () => {
      const path = join(directory, 'status')
      return existsSync(path) && readFileSync(path, 'utf8')
    })
    expect(status).toBe('129\n') // SIGHUP, and not SIGABRT
  },
)

test('raftcached up on a terminal prints what matters, and a stopped terminal does not block it', {
  timeout: 60_000,
}, async () => {
  const screen = startOnTerminal('up', ...upFlags())
  const first = await screen.until('Press Ctrl-C to stop the cluster')
  expect(first.split('\n').length).toBeLessThan(20)
  expect(first).toMatch(new RegExp(`srv-${port} +127\\.0\\.0\\.1:${port} +running(, leader)?\r\n`))
  expect(first).not.toContain('"level"')
  const balancer = [{ host: '127.0.0.1', port: port + 6 }]
  const { leader, members } = await fetchStatus(io, balancer)
  const cport = members.find(({ id }) => id === leader)?.cport ?? 0
  const logOf = (name: string) => readFileSync(join(directory, 'data', `${name}.log`), 'utf8')
  expect(first).toContain(join(directory, 'data', `srv-${port}.log`))
  expect(logOf(`srv-${cport}`)).toContain('this server leads')

  screen.type(KEYS.ctrlS)
  const client = await TextClient.connect(cport)
  const pid = Number((await client?.request('stats\r\n'))?.match(/^STAT pid (\d+)$/)?.[1])
  client?.close()
  process.kill(pid, 'SIGKILL')
  const other = await eventually('another server', () =>
    TextClient.connect(cport === port ? port + 1 : port),
  )
  await eventually('a write', async () => (await other.set('k', 'v')) === 'STORED')
  other.close()
  await eventually('the member, started again', () => connect(cport))
  screen.type(KEYS.ctrlQ)
  const news = await screen.until('all is well again')
  expect(news).toMatch(new RegExp(`\\d\\d:\\d\\d:\\d\\d  srv-${cport} was ended by SIGKILL`))
  expect(news).toMatch(/srv-\d+ leads now, after \d+ ms without a leader/)
  screen.type(KEYS.ctrlC)
  expect(await screen.ended()).toBe(0)
  expect(logOf(`srv-${port}`).match(/server \w+ for clients/g)).toHaveLength(cport === port ? 2 : 1)
})

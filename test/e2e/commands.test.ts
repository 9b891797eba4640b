/** The commands themselves: `raftcached up`, clear refusals, clean ends. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { EXIT } from '../../bin/client/outcome.ts'
import { MEMBER_NODE_FLAGS } from '../../bin/store/up/cluster.ts'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import { testDirectory } from '../support/directories.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { commandPath, io, kill } from '../support/processes.ts'
import { runCli } from '../support/run-cli.ts'
import { TextClient } from '../support/text-client.ts'

const run = promisify(execFile)
const store = commandPath('store')

let directory: string
let firstPort: number
const started: ChildProcess[] = []

beforeEach(async () => {
  directory = testDirectory()
  firstPort = await freePorts(20)
})

afterEach(async () => {
  for (const child of started.splice(0)) await kill(child)
  await eventually('no member left', async () => (await memberPids()).length === 0)
})

interface Running {
  readonly child: ChildProcess
  readonly output: () => string
}

function start(...args: (string | number)[]): Running {
  return startIn({}, ...args)
}

function startIn(environment: NodeJS.ProcessEnv, ...args: (string | number)[]): Running {
  const child = spawn(process.execPath, [store, ...args.map(String)], {
    cwd: directory,
    env: { ...process.env, ...environment },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  started.push(child)
  let output = ''
  const collect = (chunk: Buffer) => {
    output += chunk
  }
  child.stdout?.on('data', collect)
  child.stderr?.on('data', collect)
  return { child, output: () => output }
}

/** The port flags of `up`, except `--cport`. */
function otherPorts(): (string | number)[] {
  return ['--sport', firstPort + 5, '--lbcport', firstPort + 10, '--lbsport', firstPort + 11]
}

async function up(...flags: string[]): Promise<Running> {
  // What it takes from there is for itself: its members know their load balancer.
  const environment = { RAFTCACHED_LB: '127.0.0.1:1', RAFTCACHED_CPORT: String(firstPort) }
  const running = startIn(environment, 'up', ...otherPorts(), ...flags)
  await eventually(
    'the table',
    () => running.output().includes('Press Ctrl-C to stop the cluster'),
    30_000,
  )
  return running
}

/** Runs a command that is to fail, and returns how. */
async function failure(...args: (string | number)[]): Promise<{ code: number; stderr: string }> {
  const ended = await runCli('store', args, {
    cwd: directory,
    timeout: 10_000,
  }).catch((error) => error)
  return { code: ended.code, stderr: ended.stderr }
}

const isListening = async (port: number) => {
  const client = await TextClient.connect(port)
  client?.close()
  return client !== null
}

function commandLineOf(pid: number): string[] {
  return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
}

/** Process ids of the members that are running, found by the ports they were given. */
async function memberPids(): Promise<number[]> {
  const ports = [0, 1, 2, 10].map((at) => String(firstPort + at))
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  return pids.map(Number).filter((pid) => {
    try {
      const args = commandLineOf(pid)
      const isMember = args.includes('addsrv') || args.includes('addlb')
      return isMember && ports.includes(args[args.indexOf('--cport') + 1] ?? '')
    } catch {
      return false // it ended meanwhile
    }
  })
}

describe('raftcached up', () => {
  test('prints the members, the leader and hints; Ctrl-C stops all members; data is kept', {
    timeout: 60_000,
  }, async () => {
    const first = await up()
    expect(first.output()).toMatch(/127\.0\.0\.1:\d+ +[0-9a-f]{8} +up, leader/)
    expect(first.output()).toContain(`${commandPath('raftcached')} client set greeting hello`)
    const client = await TextClient.connect(firstPort)
    expect(await client?.set('kept', 'between runs')).toBe('STORED')
    client?.close()

    // A session that ends is none of its business: it has no terminal.
    first.child.kill('SIGHUP')
    await new Promise((resolve) => setTimeout(resolve, 200))
    expect(first.output()).not.toContain('stopping')
    expect(await isListening(firstPort)).toBe(true)

    const exited = new Promise((resolve) => first.child.once('exit', resolve))
    first.child.kill('SIGINT')
    expect(await exited).toBe(0)
    for (const at of [0, 1, 2, 10]) expect(await isListening(firstPort + at)).toBe(false)

    await up()
    const again = await TextClient.connect(firstPort + 1)
    expect((await again?.get(['kept']))?.get('kept')).toBe('between runs')
    again?.close()
  })

  test('starts members with Node flags for a shared machine, at their advertised addresses', {
    timeout: 60_000,
  }, async () => {
    const running = await up('--cip', '127.0.0.2')
    const balancer = { host: '127.0.0.2', port: firstPort + 10 }
    expect(running.output()).toContain(` get greeting --lbip 127.0.0.2 --lbport ${balancer.port}\n`)
    const { members } = await fetchStatus(io, [balancer])
    expect(members.map(({ cip }) => cip)).toEqual(Array(3).fill('127.0.0.2'))
    const pids = await memberPids()
    expect(pids).toHaveLength(4)
    for (const pid of pids) {
      expect(commandLineOf(pid)).toEqual(expect.arrayContaining(MEMBER_NODE_FLAGS))
    }
  })

  test('a member that dies is reported and started again', { timeout: 60_000 }, async () => {
    const running = await up()
    const [victim] = await memberPids()
    process.kill(victim ?? 0, 'SIGKILL')
    await eventually('the report', () =>
      /was ended by SIGKILL: starting it again/.test(running.output()),
    )
    await eventually('all back', async () => {
      const { members } = await fetchStatus(io, [{ host: '127.0.0.1', port: firstPort + 10 }])
      return members.filter(({ alive }) => alive).length === 3 && (await memberPids()).length === 4
    })
  })

  test('--no-restart does not restart a dead member', { timeout: 60_000 }, async () => {
    const running = await up('--no-restart')
    const [victim] = await memberPids()
    process.kill(victim ?? 0, 'SIGKILL')
    await eventually('the report', () => /was ended by SIGKILL\n/.test(running.output()))
    await new Promise((resolve) => setTimeout(resolve, 1_500))
    expect(await memberPids()).toHaveLength(3)
  })

  test('passes client flags to its servers, and does not restart one that a client shuts down', {
    timeout: 60_000,
  }, async () => {
    writeFileSync(join(directory, 'users'), 'anna:secret\n')
    const flags = ['--max-connections', '50', '--idle-timeout', '600', '--enable-shutdown']
    const socket = ['--socket', 'clients', '--socket-mode', '770']
    const running = await up(...flags, ...socket, '--auth-file', 'users')
    expect(running.output()).toMatch(
      /raftcached.js client get greeting .*--auth-file \/.*\/users\n/,
    )
    const client = await TextClient.open(firstPort)
    expect(await client.request('get k\r\n')).toBe('CLIENT_ERROR unauthenticated')
    expect(await client.request('set auth 0 0 11\r\nanna secret\r\n')).toBe('STORED')
    const settings: string[] = []
    let line = await client.request('stats settings\r\n')
    for (; line.startsWith('STAT '); line = await client.line()) settings.push(line.slice(5))
    const own = ['maxconns 50', 'idle_timeout 600', 'domain_socket clients', 'umask 770']
    expect(settings).toEqual(expect.arrayContaining(own))
    expect(readdirSync(directory)).toEqual(
      expect.arrayContaining(['clients', 'clients.2', 'clients.3']),
    )
    expect(await client.request('shutdown\r\n')).toBe('CLOSED')
    await eventually('the report', () =>
      running.output().includes(`srv-${firstPort} ended with exit status 0\n`),
    )
    expect(await memberPids()).toHaveLength(3)
  })

  test('its members exit when it is killed with -9', { timeout: 60_000 }, async () => {
    const running = await up()
    expect(await memberPids()).toHaveLength(4)
    await kill(running.child)
    await eventually('no member left', async () => (await memberPids()).length === 0)
  })

  test.each([60, 150, 300])(
    'its members exit when it is killed with -9 after %i ms, during their startup',
    { timeout: 60_000 },
    async (afterMs) => {
      const running = start('up', '--cport', firstPort, ...otherPorts())
      await new Promise((resolve) => setTimeout(resolve, afterMs))
      await kill(running.child)
      await new Promise((resolve) => setTimeout(resolve, 500))
      await eventually('no member left', async () => (await memberPids()).length === 0)
    },
  )

  test('exits with one clear line if a port is in use', { timeout: 60_000 }, async () => {
    const blocker = net.createServer().listen(firstPort + 1, '127.0.0.1')
    const running = start('up', '--cport', firstPort, ...otherPorts())
    const code = await new Promise((resolve) => running.child.once('exit', resolve))
    blocker.close()
    expect(code).toBe(1)
    expect(running.output()).toMatch(new RegExp(`port ${firstPort + 1} of 127.0.0.1 is in use`))
    expect(await memberPids()).toEqual([])
  })

  test('keeps running, and stops gracefully, when its output is not read', {
    timeout: 60_000,
  }, async () => {
    const { child } = await up()
    child.stdout?.destroy()
    child.stderr?.destroy()
    const [victim] = await memberPids()
    process.kill(victim ?? 0, 'SIGKILL')
    await eventually('another in its place', async () => {
      const pids = await memberPids()
      return pids.length === 4 && !pids.includes(victim ?? 0)
    })
    const exited = new Promise((resolve) => child.once('exit', resolve))
    child.kill('SIGINT')
    expect(await exited).toBe(0)
    expect(await memberPids()).toEqual([])
  })

  test('a second instance on the same ports fails and leaves the first alone', {
    timeout: 60_000,
  }, async () => {
    await up()
    const pids = await memberPids()
    const second = start(
      'up',
      '--cport',
      firstPort,
      '--sport',
      firstPort + 5,
      '--data',
      'other',
      '--lbcport',
      firstPort + 10,
      '--lbsport',
      firstPort + 11,
    )
    const code = await new Promise((resolve) => second.child.once('exit', resolve))
    expect(code).toBe(1)
    expect(second.output()).toMatch(/^raftcached \w+: port \d+ of 127\.0\.0\.1 is in use: /m)
    expect(second.output()).not.toContain('Press Ctrl-C to stop the cluster')
    expect(await memberPids()).toEqual(pids)
  })
})

describe('refusals are one clear line and exit status 1', () => {
  test('a port in use', async () => {
    const blocker = net.createServer().listen(firstPort, '127.0.0.1')
    const line = new RegExp(`^raftcached \\w+: port ${firstPort} of 127.0.0.1 is in use: .*\\n$`)
    for (const command of ['addsrv', 'addlb']) {
      const { code, stderr } = await failure(
        command,
        '--cport',
        firstPort,
        '--sport',
        firstPort + 1,
      )
      expect(code).toBe(1)
      expect(stderr).toMatch(line)
    }
    blocker.close()
  })

  test('a path that is not a directory', async () => {
    writeFileSync(join(directory, 'file'), '')
    const { code, stderr } = await failure('addsrv', '--cport', firstPort, '--data', 'file/data')
    expect(code).toBe(1)
    expect(stderr).toMatch(/^raftcached addsrv: .*file.* choose another --data \(E\w+\)\n$/)
  })

  test('a directory in use by another process', async () => {
    const ports = ['--cport', firstPort, '--sport', firstPort + 1]
    const first = start('addsrv', ...ports, '--data', 'here')
    await eventually('the first server', () => first.output().includes('for clients at'))
    const others = ['--cport', firstPort + 2, '--sport', firstPort + 3]
    const { code, stderr } = await failure('addsrv', ...others, '--data', 'here')
    expect(code).toBe(1)
    expect(stderr).toBe(
      `raftcached addsrv: ${join(directory, 'here')} is in use by another process\n`,
    )
    // kill -9 leaves no lock behind.
    await kill(first.child)
    const second = start('addsrv', ...others, '--data', 'here')
    await eventually('the second server', () => second.output().includes('for clients at'))
  })

  test('an unreachable load balancer', async () => {
    const { code, stderr } = await failure('status', '--lbport', firstPort)
    expect(code).toBe(1)
    expect(stderr).toMatch(/^raftcached status: load balancer .* can't be reached .*\n$/)
    const client = await runCli('client', ['get', 'k', '--lbport', String(firstPort)]).catch(
      (error) => error,
    )
    expect(client.code).toBe(EXIT.unreachable)
    expect(client.stderr).toMatch(/^raftcached client: load balancer .* can't be reached .*\n$/)
  })

  test('an address that others could not use', async () => {
    const { code, stderr } = await failure('addsrv', '--sip', '0.0.0.0', '--cport', firstPort)
    expect(code).toBe(1)
    expect(stderr).toBe(
      "raftcached addsrv: --sip 0.0.0.0 can't be advertised: add --advertise-sip <host>\n",
    )
  })

  test.each([
    ['--cport', 'many', /a port is a number from 1 to 65535/],
    ['--max-connections', '0', /an integer of at least 1/],
    ['--idle-timeout', '-1', /a whole number of seconds, 0 or more/],
    ['--idle-timeout', '1.5', /a whole number of seconds, 0 or more/],
    ['--socket-mode', '9', /a mode is three octal digits, like 770/],
  ])('an invalid flag: %s %s', async (flag, value, why) => {
    const { code, stderr } = await failure('addsrv', flag, value)
    expect(code).toBe(1)
    expect(stderr).toMatch(why)
  })

  test('an invalid auth file', async () => {
    writeFileSync(join(directory, 'users'), 'anna:secret\nbob\n')
    const flags = ['--cport', firstPort, '--sport', firstPort + 1, '--auth-file']
    const malformed = await failure('addsrv', ...flags, 'users')
    expect(malformed.code).toBe(1)
    expect(malformed.stderr).toMatch(/^raftcached addsrv: users: line 2 is not user:password.*\n$/)
    const missing = await failure('addsrv', ...flags, 'none')
    expect(missing.code).toBe(1)
    expect(missing.stderr).toBe('raftcached addsrv: none is not there: check --auth-file\n')
    const unreadable = await failure('addsrv', ...flags, '.')
    expect(unreadable.stderr).toBe(
      "raftcached addsrv: . can't be read (EISDIR): check --auth-file\n",
    )
    expect(readdirSync(directory)).toEqual(['users']) // nothing was begun
  })

  test('a corrupt identity file', async () => {
    const ports = ['--cport', firstPort, '--sport', firstPort + 1]
    const first = start('addsrv', ...ports, '--data', 'here')
    await eventually('the first server', () => first.output().includes('for clients at'))
    await kill(first.child)
    writeFileSync(join(directory, 'here', 'identity'), 'raftcached 1 00000000 - 00000000\n')
    const { code, stderr } = await failure('addsrv', ...ports, '--data', 'here')
    expect(code).toBe(1)
    expect(stderr).toMatch(/^raftcached addsrv: \/.*\/here\/identity: damaged; .*\n$/)
  })
})

describe('a server on its own', () => {
  test.runIf(process.platform === 'linux').each([
    { hport: 0, granted: 250 },
    { hport: 2, granted: 219 }, // the others are for HTTP
  ])(
    'warns at startup if the open file limit is below the connection limit: $granted',
    async ({ hport, granted }) => {
      const shell = 'ulimit -n 500; exec "$0" "$@"'
      const http = hport && firstPort + hport
      const flags = ['--cport', firstPort, '--sport', firstPort + 1, '--hport', http]
      const ports = flags.map(String)
      const warned = run('sh', ['-c', shell, process.execPath, store, 'addsrv', ...ports], {
        cwd: directory,
      })
      started.push(warned.child)
      warned.catch(() => {}) // it is killed
      let log = ''
      warned.child.stderr?.on('data', (chunk) => {
        log += chunk
      })
      await eventually('the server', () => log.includes('for clients at'))
      expect(log).toMatch(/a limit of 10000 connections needs \d+ open files, and .* may have 500:/)
      expect(log).toContain(`accepting ${granted} connections`)
    },
  )

  test.runIf(process.platform === 'linux')(
    'keeps running, and stops gracefully, if its log output is on a full disk',
    async () => {
      const ports = ['--cport', firstPort, '--sport', firstPort + 1].map(String)
      for (const command of ['addsrv', 'addlb']) {
        const shell = 'exec "$0" "$@" 2>/dev/full'
        const child = spawn('sh', ['-c', shell, process.execPath, store, command, ...ports], {
          cwd: directory,
          stdio: 'ignore',
        })
        started.push(child)
        const exited = new Promise((resolve) => child.once('exit', resolve))
        await eventually('the port', () => isListening(firstPort))
        child.kill('SIGTERM')
        expect(await exited).toBe(0)
      }
    },
  )

  test('keeps trying its load balancer, says so, and refuses writes with the reason', {
    timeout: 30_000,
  }, async () => {
    const server = start(
      'addsrv',
      '--cport',
      firstPort,
      '--sport',
      firstPort + 1,
      '--lbport',
      firstPort + 2,
      '--request-timeout',
      300,
    )
    await eventually('the port', () => isListening(firstPort))
    const client = await TextClient.connect(firstPort)
    expect(await client?.set('k', 'v')).toMatch(
      /^SERVER_ERROR not stored: this server has not joined a cluster yet/,
    )
    client?.close()
    await eventually('the complaint', () => server.output().includes('does not answer: retrying'))
  })

  test('host names work', { timeout: 30_000 }, async () => {
    start(
      'addlb',
      '--cip',
      'localhost',
      '--sip',
      'localhost',
      '--cport',
      firstPort + 10,
      '--sport',
      firstPort + 11,
    )
    for (const at of [0, 1]) {
      start(
        'addsrv',
        '--cip',
        'localhost',
        '--sip',
        'localhost',
        '--lbip',
        'localhost',
        '--cport',
        firstPort + at,
        '--sport',
        firstPort + 5 + at,
        '--lbport',
        firstPort + 11,
      )
    }
    const client = async (...args: string[]) =>
      runCli('client', [...args, '--lbip', 'localhost', '--lbport', String(firstPort + 10)])
    await eventually(
      'a cluster of two',
      async () => (await client('set', 'k', 'by name')).stdout === 'STORED\n',
    )
    expect((await client('get', 'k')).stdout).toBe('k by name\n')
  })
})

/** What clients see of a start, a stop and a restart of `raftcached serve` and of the proxy. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  statSync,
  symlinkSync,
} from 'node:fs'
import net from 'node:net'
import { delimiter, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import { withLogin } from '../../src/client/login.ts'
import { createNodeIo } from '../../src/io/node-js.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { commandPath, kill } from '../support/processes.ts'
import { ROOT } from '../support/root.ts'
import { runCli } from '../support/run-cli.ts'
import { ServiceManager } from '../support/service-manager.ts'
import { TestStandalone } from '../support/standalone.ts'

let served: TestStandalone
beforeEach(async () => {
  served = await TestStandalone.prepare()
})
afterEach(() => served.stop())

function dial(place: number | string, host = '127.0.0.1'): net.Socket {
  return typeof place === 'number' ? net.connect(place, host) : net.connect(place)
}

/** Everything that arrives until the connection closes, followed by the code of any error. */
function repliesOf(socket: net.Socket): Promise<string> {
  let replies = ''
  socket.on('data', (chunk) => (replies += chunk))
  socket.on('error', ({ code }: NodeJS.ErrnoException) => (replies += code))
  return new Promise((resolve) => socket.on('close', () => resolve(replies)))
}

const ask = (place: number | string, requests: string, host?: string) => {
  return repliesOf(dial(place, host).end(requests))
}

describe('a server with inherited sockets whose directory is locked', () => {
  async function prepare(timeoutMs: number) {
    const port = await freePorts(1)
    const path = join(served.directory, 'socket')
    const manager = await ServiceManager.listen(port, path)
    onTestFinished(() => manager.close())
    await served.start()
    const args = ['serve', '--data', served.data, '--hport', 0, '--request-timeout', timeoutMs]
    return { manager, port, path, args }
  }

  test('lets its clients wait out a short failure', async () => {
    const { manager, port, args } = await prepare(60_000)
    const waiting = ask(port, 'get a\r\n')
    await expect(manager.start(args)).rejects.toThrow('exited 1')
    await served.kill('SIGTERM')
    await manager.start(args)
    expect(await waiting).toBe('END\r\n')
  })

  test('tells its clients the cause of a long failure, and returns by itself', async () => {
    const { manager, port, path, args } = await prepare(3_000)
    const started = manager.keepStarting(args)
    const why = `cannot start: ${served.data} is in use by another process`
    for (const place of [port, path])
      expect(await ask(place, 'set a 0 0 1\r\nx\r\n')).toBe(`SERVER_ERROR ${why}\r\n`)
    const address = { host: '127.0.0.1', port }
    for (const io of [createNodeIo(), withLogin(createNodeIo(), null)])
      await expect(fetchStatus(io, [address], 'server')).rejects.toThrow(why)
    await served.kill('SIGTERM')
    await started
    expect(await ask(port, 'get a\r\n')).toBe('END\r\n')
  })
})

describe.each(['serve', 'proxy'])('raftcached %s with inherited sockets', (command) => {
  async function prepare() {
    const port = await freePorts(1)
    const path = join(served.directory, 'socket')
    const manager = await ServiceManager.listen(port, path)
    onTestFinished(() => manager.close())
    if (command === 'proxy') await served.start()
    const own = command === 'proxy' ? ['--server', served.address] : ['--data', served.data]
    return { manager, port, path, args: [command, ...own, '--hport', 0] }
  }

  test('answers the connections that arrive while it is down', async () => {
    const { manager, port, path, args } = await prepare()
    let count = 0
    for (const signal of ['SIGTERM', 'SIGKILL', 'SIGTERM'] as const) {
      const waiting = [port, path].map((place) =>
        ask(place, 'add n 0 0 1 noreply\r\n0\r\nincr n 1\r\n'),
      )
      await manager.start(args)
      expect((await Promise.all(waiting)).map(Number).sort()).toEqual([++count, ++count])
      expect(await manager.stop(signal)).toBe(signal === 'SIGTERM' ? 0 : 137)
      expect(existsSync(path)).toBe(true)
    }
  })

  test('answers a deep pipeline that it received before SIGTERM', async () => {
    const { manager, port, args } = await prepare()
    await manager.start(args)
    await ask(port, 'set n 0 0 1\r\n0\r\n')
    const socket = dial(port)
    const replies = repliesOf(socket)
    socket.write('incr n 1\r\n'.repeat(3_000))
    await once(socket, 'data')
    await manager.stop()
    expect((await replies).split('\r\n').at(-2)).toBe('3000')
  })

  test('lets a client finish its page after SIGTERM', async () => {
    const { manager, port, args } = await prepare()
    await manager.start(args)
    const socket = dial(port)
    const replies = repliesOf(socket)
    socket.write('get k\r\n')
    await once(socket, 'data')
    const stopped = manager.stop()
    await delay(400)
    socket.end('set k 0 0 1\r\nv\r\n')
    expect([await replies, await stopped]).toEqual(['END\r\nSTORED\r\n', 0])
  })

  test('ends the connections of clients that neither read nor finish their request', async () => {
    const { manager, port, args } = await prepare()
    await manager.start(args)
    await ask(port, `set big 0 0 500000\r\n${'v'.repeat(500_000)}\r\n`)
    const [deaf, slow] = [dial(port), dial(port)]
    for (const socket of [deaf, slow]) {
      socket.on('error', () => {})
      onTestFinished(() => void socket.destroy())
    }
    deaf.write('get big\r\n'.repeat(200))
    slow.write('set k 0 0 10\r\nhalf')
    await once(deaf, 'readable')
    expect(await manager.stop()).toBe(0)
  })

  test('names the socket unit if the flags ask for more than its socket', async () => {
    const { manager, port, args } = await prepare()
    const flags =
      command === 'proxy' ? ['--cip', '0.0.0.0', '--cport', port] : ['-l', '0.0.0.0', '-p', port]
    await expect(manager.start([...args, ...flags])).rejects.toThrow(
      `set ListenStream=0.0.0.0:${port}`,
    )
  })

  test('recognizes its Unix socket through a symbolic link', async () => {
    const { manager, path, args } = await prepare()
    symlinkSync(served.directory, join(served.directory, 'link'))
    const linked = join(served.directory, 'link', 'socket')
    await manager.start([...args, command === 'proxy' ? '--socket' : '-s', linked])
    expect(await ask(path, 'get k\r\n')).toBe('END\r\n')
  })

  test('also opens an address from its flags, unless a socket covers it', async () => {
    const { manager, port, args } = await prepare()
    const flags = (host: string) => {
      return command === 'proxy' ? ['--cip', host, '--cport', port] : ['-l', host, '-p', port]
    }
    await manager.start([...args, ...flags('localhost')])
    await manager.stop()
    await manager.start([...args, ...flags('127.0.0.2')])
    for (const host of ['127.0.0.1', '127.0.0.2']) {
      expect(await ask(port, 'get k\r\n', host)).toBe('END\r\n')
    }
  })
})

test('raftcached serve answers the first connection that it accepts', async () => {
  for (let start = 0; start < 3; start++) {
    const started = served.start()
    let reply = 'ECONNREFUSED'
    while (reply === 'ECONNREFUSED') reply = await ask(served.port, 'set k 0 0 1\r\nx\r\n')
    expect(reply).toBe('STORED\r\n')
    await started
    await served.kill()
  }
})

test.runIf(process.getuid?.() === 0)('-u needs only the capabilities of memcached', async () => {
  chmodSync(served.directory, 0o755)
  const limited = ['--bounding-set=-all,+setgid,+setuid', process.execPath, commandPath('store')]
  const child = spawn('setpriv', [...limited, ...served.args('-u', 'nobody')])
  onTestFinished(() => kill(child))
  await eventually('it stores', async () => {
    return (await ask(served.port, 'set k 0 0 1\r\nv\r\n')) === 'STORED\r\n'
  })
  const { uid, mode } = statSync(served.data)
  expect([uid, mode & 0o777]).toEqual([Number(spawnSync('id', ['-u', 'nobody']).stdout), 0o700])
  expect(readdirSync(served.directory)).toEqual(['data'])
})

test('a copied directory can grow only after raftcached moved', async () => {
  await served.start()
  await served.kill('SIGTERM')
  const copy = join(served.directory, 'copy')
  cpSync(served.data, copy, { recursive: true })
  await served.start('--data', copy)
  expect(await ask(served.port, 'growth on\r\n')).toMatch(/^refused .*raftcached moved/)
  await served.kill('SIGTERM')
  await runCli('store', ['moved', copy])
  await served.start('--data', copy)
  const { stdout } = await runCli('store', ['config', 'growth', 'on', '--server', served.address])
  expect(stdout).toMatch(/^growth: on/)
})

test('the image runs raftcached serve for the arguments of memcached, and raftcached for others', async () => {
  const bin = join(served.directory, 'bin')
  mkdirSync(bin)
  symlinkSync(commandPath('raftcached'), join(bin, 'raftcached'))
  const path = [join(ROOT, 'examples', 'deploy', 'image'), bin, process.env.PATH].join(delimiter)
  const run = (...args: string[]) => {
    const { data, port } = served
    const settings = {
      RAFTCACHED_DATA: data,
      RAFTCACHED_CPORT: `${port}`,
      RAFTCACHED_HPORT: `${port + 1}`,
    }
    const child = spawn('entrypoint', args, { env: { ...process.env, ...settings, PATH: path } })
    onTestFinished(() => kill(child))
    const result = { child, output: '' }
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => (result.output += chunk))
    return result
  }
  for (const args of [[], ['-m', '32'], ['memcached', '-m', '32', '-u', 'root']]) {
    const server = run(...args)
    await eventually('it listens', () => server.output.includes('listening on'))
    const limit = `STAT limit_maxbytes ${(args.length > 0 ? 32 : 64) * 2 ** 20}`
    expect(await ask(served.port, 'stats\r\n', '127.0.0.2')).toContain(limit)
    expect(await ask(served.port + 1, 'GET / HTTP/1.0\r\n\r\n', '127.0.0.2')).toBe('ECONNREFUSED')
    await kill(server.child, 'SIGTERM')
    expect(server.child.exitCode).toBe(0)
  }
  const others = {
    '--help': /^Usage: raftcached </,
    '--version': /^\d+\.\d+/,
    'status --help': /^Usage: raftcached status/,
  }
  for (const [args, output] of Object.entries(others)) {
    const command = run(...args.split(' '))
    await once(command.child, 'close')
    expect(command.output).toMatch(output)
  }
})

test('a server that a program embeds leaves no directory, and lets the program exit', async () => {
  const program = `
    import { connect } from 'raftcached'
    import { serve } from 'raftcached/server'
    const [first, second] = await Promise.all([serve(), serve({ keep: ['s:'], cacheMode: true })])
    const client = await connect({ servers: [second.address] })
    await client.set('s:1', 'kept')
    await client.flushAll()
    console.log(String(await client.get('s:1')), first.port !== second.port)
    await serve({ port: first.port }).catch(({ code }) => console.log(code))
    await serve({ dir: 'x' }).catch(({ name }) => console.log(name))
    await Promise.all([client.close(), first.close(), second.close()])
    await first.close()`
  const env = { ...process.env, TMPDIR: served.directory }
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    cwd: ROOT,
    env,
  })
  onTestFinished(() => kill(child))
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  const [status] = await once(child, 'close')
  expect([output, status]).toEqual(['kept true\nEADDRINUSE\nTypeError\n', 0])
  expect(readdirSync(served.directory)).toEqual([])
})

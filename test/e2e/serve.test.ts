/** `raftcached serve`, as real processes. */

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { isOnlyStandalone } from '../../bin/lib/standalone.ts'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import { ask } from '../../src/client/balancer-client.ts'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { longTest } from '../support/long.ts'
import { freePorts } from '../support/ports.ts'
import { io } from '../support/processes.ts'
import { runCli, tryCli } from '../support/run-cli.ts'
import { TestStandalone } from '../support/standalone.ts'
import { TextClient } from '../support/text-client.ts'

let served: TestStandalone
beforeEach(async () => {
  served = await TestStandalone.prepare()
})
afterEach(() => served.stop())

const local = (port: number) => ({ host: '127.0.0.1', port })

async function set(key: string, value: string): Promise<string> {
  const client = await served.connect()
  return client.set(key, value).finally(() => client.close())
}

async function get(key: string, port = served.port): Promise<string | undefined> {
  const client = await TextClient.connect(port)
  return (await client?.get([key]).finally(() => client.close()))?.get(key)
}

test('kill -9 loses no acknowledged write, and options combine with raftcached config', async () => {
  await served.start('-m8', '-I', '2m', '--keep', 'session:', '-t', '4', '-o', 'modern')
  expect(served.log).toContain('these options have no effect: -t, -o modern')
  expect(served.log).toContain(`data in ${served.data}`)
  const kept = { item_size_max: '2097152', keep_prefixes: 'session:' }
  const first = { ...kept, maxbytes: '8388608', maxconns: '1024', evict_prefixes: 'all' }
  expect(await served.stats('settings')).toMatchObject(first)
  await runCli('store', ['config', 'evict', 'page:', '--server', served.address])

  const acknowledged: string[] = []
  const writers = [0, 1, 2, 3].map(async (writer) => {
    const client = await served.connect()
    for (let count = 0; ; count++) {
      const key = `key-${writer}-${count}`
      if ((await client.set(key, key)) !== 'STORED') return
      acknowledged.push(key)
    }
  })
  await eventually('some writes', () => acknowledged.length > 200)
  await served.kill()
  await Promise.all(writers)

  await served.start()
  const found = await (await served.connect()).get(acknowledged)
  expect(acknowledged.filter((key) => found.get(key) !== key)).toEqual([])
  expect(await served.stats('settings')).toMatchObject({ ...kept, evict_prefixes: 'page:' })
  await served.kill('SIGTERM')

  await served.start('-M', '--keep', 'none')
  const settings = await served.stats('settings')
  expect([settings.evictions, settings.keep_prefixes]).toEqual(['off', undefined])
})

test('a variable turns cache mode off again, and every start logs the settings', async () => {
  for (const [word, mode] of [
    ['1', 'on'],
    ['', 'on'],
    ['0', 'off'],
  ] as const) {
    served.env = { RAFTCACHED_CACHE_MODE: word }
    await served.start(...(word === '1' ? ['--keep', 'session:'] : []))
    expect(served.log).toContain(
      `kept keys: session:; a restart removes ${mode === 'on' ? 'the cached keys if it is an outage' : 'nothing'}; a flush removes ${mode === 'on' ? 'the cached keys' : 'all keys'}`,
    )
    expect(await served.stats('settings')).toMatchObject({ cache_mode: mode })
    await served.kill()
  }
})

test('an export and an import carry any key, and no lock', async () => {
  await served.start()
  const client = await served.connect()
  const keys = ['\xff\xfe', 'a b', 'a\r\nb', '\x01'].map((key) => btoa(key))
  for (const key of keys) await client.request(`ms ${key} 1 b F7 T600\r\nv\r\n`)
  expect(await client.request('ms lock 1 H T600\r\nv\r\n')).toBe('HD')
  const file = [join(served.directory, 'items.jsonl'), '--server', served.address]
  await runCli('client', ['export', ...file])
  await client.request('flush_all\r\n')
  await runCli('client', ['import', ...file])
  for (const key of keys)
    expect(await client.request(`mg ${key} b f t\r\n`)).toMatch(/^HD f7 t[56]\d\d$/)
  expect(await served.stats()).toMatchObject({ curr_items: '4' })
})

test('-b sets the backlog', async () => {
  await served.start('-b', '77')
  const listed = execFileSync('ss', ['-Hltn', `sport = :${served.port}`], { encoding: 'utf8' })
  expect(listed).toMatch(/^LISTEN +\d+ +77 /)
})

test('a refused flag gets its reason, and no help text', async () => {
  const { stderr } = await tryCli('store', served.args('-S'))
  expect(stderr).toMatch(/^error: option '-S, --enable-sasl' is not supported: .*\n.*--help.*\n$/)
})

test('SIGTERM executes the requests that wait in sockets and in the backlog', async () => {
  await served.start()
  await set('count', '0')
  process.kill(served.pid, 'SIGSTOP')
  const counts = [20_000, ...Array(30).fill(10)]
  for (const count of counts) {
    const socket = net.connect(served.port, '127.0.0.1').on('error', () => {})
    onTestFinished(() => void socket.destroy())
    socket.write('incr count 1 noreply\r\n'.repeat(count))
    await once(socket, 'connect')
  }
  const stopped = served.kill('SIGTERM')
  process.kill(served.pid, 'SIGCONT')
  await stopped
  await served.start()
  expect(await get('count')).toBe('20300')
})

test('a member that serves HTTP only on another address advertises no HTTP port', async () => {
  const cluster = await TestCluster.prepare(0)
  onTestFinished(() => cluster.stop())
  const lbhport = await freePorts(1)
  cluster.startBalancer('--hport', `${lbhport}`)
  await served.start()
  await runCli('store', ['config', 'growth', 'on', '--server', served.address])
  await served.kill()
  const join = ['--join', `127.0.0.1:${cluster.lbsport}`, '--sport', `${served.port + 2}`]
  for (const [hip, hport] of [
    ['127.0.0.1', served.port + 1],
    ['127.0.0.2', undefined],
  ] as const) {
    await served.start(...join, '--hip', hip)
    expect(served.log).toContain(`web page at http://${hip}:${served.port + 1}`)
    await eventually('the load balancer redirects to a reachable port only', async () => {
      const { members } = await fetchStatus(io, [local(cluster.lbcport)])
      const url = `http://127.0.0.1:${lbhport}/v1/keys/k`
      const location = (await fetch(url, { redirect: 'manual' })).headers.get('location')
      const expected = hport ? `http://127.0.0.1:${hport}/v1/keys/k` : null
      return members[0]?.alive === true && location === expected
    })
    await served.kill()
  }
})

test('a start on a busy port writes nothing to the data directory', async () => {
  for (const port of [served.port, served.port + 1]) {
    const other = await io.network.listen(local(port), (stream) => stream.destroy())
    await expect(served.start('-M').finally(() => other.close())).rejects.toThrow(`${port}`)
    expect(readdirSync(served.data).filter((name) => !name.startsWith('lock'))).toEqual([])
  }
})

test('commands and HTTP work with it, and a restored backup can be served', async () => {
  const { address, port, directory } = served
  await served.start('-l', `127.0.0.1,127.0.0.1:${port + 2}`)
  const [backup, restored] = [join(directory, 'backup'), join(directory, 'restored')]
  await runCli('client', ['set', 'k', 'v', '--server', address])
  const [status] = await Promise.all([
    runCli('store', ['status', '--check', '--server', address]),
    runCli('store', ['backup', backup, '--server', address]),
  ])
  expect(status.stdout).toContain('there is no failover')
  expect(await get('k', port + 2)).toBe('v')
  const second = (request: string) => ask(io, local(port + 2), request, 'server', 5_000)
  expect(await second('get-servers')).toEqual([`127.0.0.1:${port + 2}`])
  expect((await second('status')).join()).toContain(`"cport":${port + 2}`)
  expect((await second('config get cluster')).join()).toContain(`|127.0.0.1|${port + 2}\n`)
  expect(await (await fetch(`http://127.0.0.1:${port + 1}/v1/keys/k`)).text()).toBe('v')
  expect(await (await fetch(`http://127.0.0.1:${port + 1}/`)).text()).toContain('<html')
  // Commands default to it only if nothing listens at the load balancer's address.
  expect(await isOnlyStandalone(io, local(port + 2), local(port))).toBe(false)
  await served.kill()

  await runCli('store', ['restore', backup, '--data', restored])
  await served.start('--data', restored)
  expect([await get('k'), await set('other', 'v')]).toEqual(['v', 'STORED'])
  expect(await isOnlyStandalone(io, local(port + 2), local(port))).toBe(true)
})

test('-d starts it in the background from a memcached.conf, with -s, -u, -P and -Y', async () => {
  const at = (name: string) => join(served.directory, name)
  chmodSync(served.directory, 0o777)
  writeFileSync(at('users'), 'anna:secret\n')
  const lines = ['-d', `logfile ${at('log')}`, '-m 32', '-u nobody', `-P ${at('pid')}`]
  lines.push(`-s ${at('sock')}`, '-a 0770', `-Y ${at('users')}`, '-c 5')
  writeFileSync(at('conf'), lines.join('\n'))
  const args = served.args('--config', at('conf'), '-m', '16', '-d')
  const { stdout } = await runCli('store', args)
  const pid = Number(/^process (\d+): listening on /.exec(stdout)?.[1])
  let isStopped = false
  onTestFinished(() => {
    if (!isStopped) process.kill(pid, 'SIGKILL')
  })
  expect(readFileSync(at('pid'), 'utf8')).toBe(`${pid}\n`)
  expect(readFileSync(at('log'), 'utf8')).toContain('listening on')
  expect(statSync(at('sock')).mode & 0o777).toBe(0o770)
  // -u takes effect only for root, so no file may belong to root.
  const paths = [
    at('pid'),
    at('data'),
    ...readdirSync(at('data')).map((name) => at(`data/${name}`)),
  ]
  expect(paths.filter((path) => statSync(path).uid === 0)).toEqual([])
  expect(await TextClient.connect(served.port)).toBeNull()

  const client = await TextClient.connect(at('sock'))
  expect(await client?.request('get k\r\n')).toBe('CLIENT_ERROR unauthenticated')
  expect(await client?.set('auth', 'anna secret')).toBe('STORED')
  client?.close()
  const login = ['--server', at('sock'), '--auth-file', at('users')]
  const [stats, second] = await Promise.all([
    runCli('client', ['stats', ...login]),
    tryCli('store', args),
  ])
  expect(stats.stdout).toMatch(/limit_maxbytes\s+16777216/)
  expect(second).toMatchObject({ code: 1, stderr: expect.stringContaining('is in use') })

  process.kill(pid, 'SIGUSR1')
  await eventually('the pid file is removed', () => !existsSync(at('pid')))
  isStopped = true
})

test('its directory grows into a replicated cluster, and then cannot be served alone', async () => {
  await served.start('--keep', 'session:')
  await set('session:before', 'alone')
  await served.kill('SIGTERM')

  const cluster = await TestCluster.prepare(3)
  onTestFinished(() => cluster.stop())
  const [first, ...others] = cluster.servers as [ServerProcess, ServerProcess, ServerProcess]
  cluster.startBalancer()
  cluster.startServer(first, '--data', served.data, '--request-timeout', '300')
  await cluster.leader()
  const client = await TextClient.connect(first.cport)
  expect(await client?.set('between', 'v')).toMatch(/^SERVER_ERROR not stored/)
  expect(await isOnlyStandalone(io, local(served.port), local(first.cport))).toBe(false)
  for (const server of others) cluster.startServer(server)
  await cluster.ready()
  expect(await client?.set('session:after', 'replicated')).toBe('STORED')

  await cluster.killServer(first)
  await expect(served.start()).rejects.toThrow(
    /status 1: .*belongs to a replicated.*raftcached addsrv/s,
  )
  const { cport } = await cluster.leader()
  await eventually(
    'the first item, elsewhere',
    async () => (await get('session:before', cport)) === 'alone',
  )
  expect(await get('session:after', cport)).toBe('replicated')
  const { stdout } = await runCli('store', ['config', '--server', `127.0.0.1:${cport}`])
  expect(stdout).toContain('keep: session:')
})

longTest('a copy is served at another address, and a corrupt directory is recovered', async () => {
  await served.start()
  await set('first', 'v')
  await set('second', 'corrupt me')
  await set('third', 'v')
  await served.kill()
  const copy = join(served.directory, 'copy')
  cpSync(served.data, copy, { recursive: true })
  const address = `127.0.0.1:${served.port + 2}`
  await served.start('--data', copy, '-l', address)
  await runCli('store', ['config', 'item-size', '2m', '--server', address])
  expect(await get('third', served.port + 2)).toBe('v')
  await served.kill()

  rmSync(join(copy, 'vote'))
  await expect(served.start('--data', copy)).rejects.toThrow(
    /vote is missing; .* run raftcached recover/,
  )
  writeFileSync(join(copy, 'vote'), 'garbage')
  const logs = join(served.data, 'groups', '0', 'log')
  const log = join(logs, readdirSync(logs).sort().at(-1) ?? '')
  writeFileSync(log, readFileSync(log, 'latin1').replace('corrupt me', 'corrupted!'), 'latin1')
  for (const data of [copy, served.data]) {
    await expect(served.start('--data', data)).rejects.toThrow(`raftcached recover --data ${data}`)
    await runCli('store', ['recover', '--data', data, '--force', '--server', served.address])
    await served.start('--data', data)
    expect([await get('first'), await set('new', 'v')]).toEqual(['v', 'STORED'])
    await served.kill()
  }
})

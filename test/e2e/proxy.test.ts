/** The proxy's commands, with real processes. Its behaviour is tested in test/simulation/proxy. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import tls from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { makePair } from '../support/auth/certificates.ts'
import { testDirectory } from '../support/directories.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { commandPath, kill } from '../support/processes.ts'

async function ask(socket: net.Socket, request: string): Promise<string> {
  socket.write(`${request}quit\r\n`)
  return (await socket.toArray()).join('')
}

test('a proxy runs in a load balancer with TLS, and alone on a Unix socket', async () => {
  const directory = testDirectory()
  const run = (line: string) => {
    const args = [commandPath('store'), ...line.split(' ')]
    const child = spawn(process.execPath, args, { cwd: directory, stdio: 'ignore' })
    onTestFinished(() => kill(child))
    return child
  }
  const port = await freePorts(8)
  const { cert: ca } = makePair(directory, 'own')
  const secured = '--tls-cert own.pem --tls-key own.key'
  const path = join(directory, 'proxy.sock')
  const balancer = run(`addlb --cport ${port} --sport ${port + 1} --proxy ${port + 2} ${secured}`)
  for (const own of [port + 3, port + 6]) {
    run(`addsrv --cport ${own} --sport ${own + 1} --lbport ${port + 1} ${secured}`)
  }
  const proxy = run(
    `proxy --lbport ${port} --upstream-tls-ca own.pem --socket proxy.sock --hport ${port + 5}`,
  )
  const get = (route: string) => fetch(`http://127.0.0.1:${port + 5}${route}`)
  await eventually('readiness', async () => {
    expect(await (await get('/readyz')).text()).toBe('ok\n')
    return true
  })
  const central = () => tls.connect({ host: '127.0.0.1', port: port + 2, ca })
  const isStored = async () => (await ask(central(), 'set n 0 0 1\r\n1\r\n')) === 'STORED\r\n'
  await eventually('a write', isStored)

  // The load balancer's proxy ends with it, and the other one needs no load balancer any more.
  await kill(balancer)
  await eventually('a closed port', () => ask(central(), '').then(Boolean, () => true))
  expect(await ask(net.connect(path), 'incr n 1\r\n')).toBe('2\r\n')
  expect((await get('/livez')).status).toBe(200)
  expect(await (await get('/metrics')).text()).toContain('raftcached_proxy_write_seconds_count 1\n')
  proxy.kill('SIGTERM')
  expect(await once(proxy, 'exit')).toEqual([0, null])
  expect(existsSync(path)).toBe(false)
})

/** The proxy's audit trail, with a real server that decides what a user may do. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { testDirectory } from '../support/directories.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { commandPath, kill } from '../support/processes.ts'

test('the proxy logs every permitted request, and only a few of those that are denied', async () => {
  const directory = testDirectory()
  const run = (line: string, readyPort: number) => {
    const args = [commandPath('store'), ...line.split(' '), '--hport', String(readyPort)]
    const child = spawn(process.execPath, args, { cwd: directory })
    onTestFinished(() => kill(child))
    const log = child.stderr.toArray().then((chunks) => chunks.join(''))
    const isReady = async () => (await fetch(`http://127.0.0.1:${readyPort}/readyz`)).ok
    return eventually('readiness', isReady).then(() => ({ child, log }))
  }
  const port = await freePorts(4)
  const users = 'users 2\nanna admin * pw\nrita read * pw\n'
  writeFileSync(join(directory, 'users'), users, { mode: 0o600 })
  await run(`serve -p ${port} -Y users --data data`, port + 1)
  const proxy = await run(`proxy --server 127.0.0.1:${port} --cport ${port + 2}`, port + 3)

  const requests = 'flush_all\r\n'.repeat(20) + 'verbosity 1 noreply\r\n'.repeat(20)
  for (const user of ['rita', 'anna']) {
    const socket = net.connect(port + 2, '127.0.0.1')
    socket.write(`set login 0 0 7\r\n${user} pw\r\n${requests}quit\r\n`)
    expect((await socket.toArray()).join('').match(/\r\n/g)).toHaveLength(21)
  }
  proxy.child.kill('SIGTERM')
  await once(proxy.child, 'exit')

  const log = await proxy.log
  expect(log.match(/audit: user anna .*: forwarded/g)).toHaveLength(40)
  expect(log).toMatch(/audit: user rita .*: flush_all: denied: this requires the role admin/)
  expect(log.match(/audit: user rita /g)?.length).toBeLessThanOrEqual(20)
})

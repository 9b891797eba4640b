/** A memory limit that small items cannot fill is accepted, with a warning. */
import { spawn } from 'node:child_process'
import { expect, onTestFinished, test } from 'vitest'
import { testDirectory } from '../support/directories.ts'
import { eventually } from '../support/eventually.ts'
import { startStandalone } from '../support/fixtures.ts'
import { freePorts } from '../support/ports.ts'
import { commandPath, kill } from '../support/processes.ts'

test.each([
  ['32768', true],
  ['20480m', false],
])('-m %s starts; a warning: %s', async (limit, warns) => {
  const { log } = await startStandalone('-m', limit)
  expect(log.includes('can fill only 20 GiB')).toBe(warns)
})

test.each([
  ['addsrv', '--lbport', 'for clients at'],
  ['up', '--lbsport', 'Ctrl-C'],
])('%s warns once too', async (command, balancerFlag, ready) => {
  const port = await freePorts(8)
  const ports = ['--cport', port, '--sport', port + 3, balancerFlag, port + 6, '--hport', 0]
  if (command === 'up') ports.push('--lbcport', port + 7)
  const flags = [...ports.map(String), '--data', testDirectory(), '--memory-limit', '32g']
  const child = spawn(process.execPath, [commandPath('store'), command, ...flags])
  onTestFinished(() => kill(child, 'SIGTERM'))
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  await eventually('the start', () => output.includes(ready), 30_000)
  expect(output.match(/can fill only 20 GiB/g)).toHaveLength(1)
})

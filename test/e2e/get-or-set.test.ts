/** `getOrSet` across real processes. */
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type RunningServer, serve } from '../../bin/embedded.ts'
import { Script } from '../compat/examples/script.ts'
import { ROOT } from '../support/root.ts'

/** The computation ends once all processes have made their calls, or never. */
const PROGRAM = `
import { setTimeout as delay } from 'node:timers/promises'
import { connect } from ${JSON.stringify(join(ROOT, 'dist/src/client/client.js'))}
const [address, key, processCount] = process.argv.slice(1)
await using client = await connect({ servers: [address] })
async function compute() {
  console.log('computing')
  while (Number(await client.get(key + ':started')) < Number(processCount)) await delay(20)
  return process.pid
}
const calls = Array.from({ length: 250 }, () => client.json().getOrSet(key, compute))
await client.get(key)
await client.incr(key + ':started', 1, { initial: 1 })
console.log('values', ...new Set(await Promise.all(calls)))
`

let server: RunningServer

beforeAll(async () => {
  server = await serve()
})

afterAll(() => server.close())

function start(key: string, processCount: number): Script {
  const args = ['--input-type=module', '--eval', PROGRAM, server.address, key, String(processCount)]
  const script = new Script(process.execPath, args, process.env, ROOT)
  onTestFinished(() => script.stop())
  return script
}

test('1,000 callers in four processes compute a value once', async () => {
  const outputs = await Promise.all(Array.from({ length: 4 }, () => start('shared', 4).end()))
  const lines = outputs.join('').trim().split('\n').sort()
  expect(lines[1]).toMatch(/^values \d+$/)
  expect(lines).toEqual(['computing', ...Array(4).fill(lines[1])])
})

test('another process takes over if the computing one dies', async () => {
  const first = start('orphan', Number.POSITIVE_INFINITY)
  await first.hear(/computing/)
  const second = start('orphan', 0)
  await first.stop('SIGKILL')
  expect(await second.end()).toMatch(/^computing\nvalues \d+\n$/)
})

/** Runs a script on a machine, while a client checks a pipelined counter. overlap.sh names the steps of a restart. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished } from 'vitest'
import { PYTHON } from '../../support/processes.ts'
import type { FleetMachine } from './fleet.ts'

export const FUNCTIONS = readFileSync(join(import.meta.dirname, 'overlap.sh'), 'utf8')

/** Afterwards, exactly one server must run. */
export async function expectExact(machine: FleetMachine, script: string, closedMax = Infinity) {
  const since = await machine.run('raftcached status --wait >/dev/null; date +%s')
  const program = join(import.meta.dirname, 'exact-counter.py')
  const client = spawn('nsenter', [`--net=${machine.network.path}`, PYTHON, program], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  onTestFinished(() => void client.kill())
  await once(client.stdout, 'data')
  const printed = text(client.stdout)
  const { status, output } = await machine.try(`${FUNCTIONS}\n${script}\nsettled`)
  client.stdin.end()
  const { errors, closings } = JSON.parse(await printed)
  const log = await machine.run(`journalctl -o short-unix -u raftcached-serve --since @${since}`)
  expect
    .soft({ status, errors, closings: closings.slice(closedMax) }, `${script}\n${output}\n${log}`)
    .toEqual({ status: 0, errors: [], closings: [] })
}

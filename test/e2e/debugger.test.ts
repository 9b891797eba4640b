/** SIGUSR1 leaves no debugger port open. Child processes start from the same entry points. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { ROOT } from '../support/root.ts'

const COMMANDS = ['raftcached', 'store', 'client']

/** Signals its own process, and continues once the port is open or clearly stays closed. */
const SIGNAL = `
  process.kill(process.pid, 'SIGUSR1')
  const pause = new Int32Array(new SharedArrayBuffer(4))
  for (let count = 0; count < 30 && !inspector.url(); count++) Atomics.wait(pause, 0, 0, 10)`

/** @returns whether the port is open when the command exits. */
async function isOpenAtExit(
  command: string,
  code: { atStart?: string; atExit?: string },
  flag = '--inspect-port=127.0.0.1:0',
): Promise<boolean> {
  const preload = `
    import inspector from 'node:inspector'
    ${code.atStart ?? ''}
    process.on('exit', () => {
      ${code.atExit ?? ''}
      console.log('open:', inspector.url() !== undefined)
    })`
  const { stdout } = await promisify(execFile)(process.execPath, [
    flag,
    `--import=data:text/javascript,${encodeURIComponent(preload)}`,
    join(ROOT, 'dist', 'bin', `${command}.js`),
    '--version',
  ])
  expect(stdout).toContain('open:')
  return stdout.includes('open: true')
}

test.each(COMMANDS)('%s ignores SIGUSR1', async (command) => {
  expect(await isOpenAtExit(command, { atExit: SIGNAL })).toBe(false)
})

test.each(COMMANDS)('%s closes a port that SIGUSR1 opened while Node started', async (command) => {
  expect(await isOpenAtExit(command, { atStart: SIGNAL })).toBe(false)
})

test('--inspect still opens the port', async () => {
  expect(await isOpenAtExit('store', {}, '--inspect=127.0.0.1:0')).toBe(true)
})

/** Finding descendants through `ps`, as on macOS. The end-to-end tests cover /proc. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { Descendants } from '../../../bin/client/job/descendants.ts'
import { listWithPs } from '../../../bin/client/job/process-table.ts'

test('an orphan is found by its environment, and an unrelated process is not', async () => {
  const unrelated = spawn('sleep', ['60'])
  onTestFinished(() => void unrelated.kill())
  const descendants = new Descendants(listWithPs)
  const shell = descendants.mark((env) => spawn('sh', ['-c', 'sleep 60 & echo $!'], { env }))
  const [[output]] = await Promise.all([once(shell.stdout, 'data'), once(shell, 'exit')])
  const orphan = Number(String(output))
  onTestFinished(() => void process.kill(orphan))
  expect(descendants.scan(null).map(({ pid }) => pid)).toEqual([orphan])
})

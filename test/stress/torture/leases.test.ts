/** A short torture run. Its scenario with partitions needs root, and is left out otherwise. */
import { execFile } from 'node:child_process'
import { expect, test } from 'vitest'
import { ROOT } from '../../support/root.ts'

test.each(['cache-lease', 'lease'])(
  'a token cluster with %s is linearizable under faults',
  async (reads) => {
    const program = 'test/stress/torture/main.ts'
    const args = [program, '--token', '--reads', reads, '--seconds', '20']
    const [error, stdout] = await new Promise<[Error | null, string]>((resolve) => {
      const options = { cwd: ROOT, timeout: 280_000 }
      execFile(process.execPath, args, options, (error, stdout) => resolve([error, stdout]))
    })
    expect(error, stdout).toBeNull()
    expect(stdout).toMatch(/at least [1-9]\d* leased reads at followers/)
  },
  300_000,
)

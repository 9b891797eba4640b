/** Linux fails a read with ESRCH if the process has ended since its file was opened. */
import { spawn } from 'node:child_process'
import { expect, test } from 'vitest'
import { io } from '../../support/processes.ts'

test('the file of a process that ends during the read is missing', async () => {
  for (let count = 0; count < 30; count++) {
    const path = `/proc/${spawn('sleep', ['0.005']).pid}/cgroup`
    const readUntilMissing = async () => {
      while ((await io.disk.readFile(path)) !== null);
    }
    await expect(readUntilMissing()).resolves.toBeUndefined()
  }
})

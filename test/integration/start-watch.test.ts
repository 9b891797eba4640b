import { tmpdir } from 'node:os'
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { StartWatch } from '../../bin/lib/start-watch.ts'

test('a process that was frozen during its start does not blame the disk', async () => {
  const watch = new StartWatch({ addresses: [], path: undefined })
  const refuse = vi.spyOn(watch.sockets, 'refuse').mockResolvedValue()
  onTestFinished(() => watch.started())
  watch.timeoutMs = 0
  void watch.watch(() => null)
  await turn()
  const synced = watch.io.disk.makeDirectory(tmpdir())
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_100)
  await synced
  await sleep(250)
  expect(refuse).not.toHaveBeenCalled()
})

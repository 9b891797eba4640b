import { expect, onTestFinished, test, vi } from 'vitest'
import { createLogger } from '../../../../bin/lib/logger.ts'
import { LossyOutput } from '../../../../bin/lib/lossy-output.ts'

test('a terminal shows the local time', () => {
  const { isTTY } = process.stderr
  const write = vi.spyOn(LossyOutput.prototype, 'write').mockImplementation(() => {})
  onTestFinished(() => {
    process.stderr.isTTY = isTTY
    write.mockRestore()
    vi.unstubAllEnvs()
    vi.useRealTimers()
  })
  process.stderr.isTTY = true
  vi.stubEnv('TZ', 'Asia/Tokyo')
  vi.setSystemTime('2030-01-01T01:02:03Z')
  createLogger('test').info('hello')
  expect(write).toHaveBeenCalledWith(expect.stringContaining('10:02:03.000'))
})

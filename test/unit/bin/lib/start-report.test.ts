import fs from 'node:fs'
import { afterEach, expect, test, vi } from 'vitest'
import { failWith } from '../../../../bin/lib/service.ts'

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

test('a failure that ends the background process of serve -d is reported to its parent, once', () => {
  vi.stubEnv('RAFTCACHED_IN_BACKGROUND', '1')
  const write = vi.spyOn(fs, 'writeSync').mockReturnValue(0)
  vi.spyOn(fs, 'closeSync').mockReturnValue()
  vi.spyOn(process, 'exit').mockReturnValue(undefined as never)
  const fail = failWith({ info: () => {}, warn: () => {}, error: () => {} }, 'data')
  fail(new Error('the data is outdated'))
  fail(new Error('a later failure'))
  expect(write.mock.calls).toEqual([[3, '{"isStarted":false,"message":"the data is outdated"}']])
})

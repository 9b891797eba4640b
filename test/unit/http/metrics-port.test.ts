import { expect, onTestFinished, test, vi } from 'vitest'
import { HttpFront } from '../../../src/http/front.ts'
import { MetricsPort } from '../../../src/http/metrics-port.ts'
import { io } from '../../support/processes.ts'

test.each([
  ['EAFNOSUPPORT', '::', 'metrics at 0.0.0.0:9150'],
  ['EADDRNOTAVAIL', '::', 'metrics at 0.0.0.0:9150'],
  ['EADDRINUSE', '::', 'cannot be opened yet'],
  ['EAFNOSUPPORT', '::1', 'cannot be opened yet'],
])('after %s at the address %s, the port for metrics logs "%s"', async (code, host, expected) => {
  const start = vi.spyOn(HttpFront, 'start').mockImplementation(async ({ address }) => {
    if (address.host === host) throw Object.assign(new Error(code), { code })
    return { address, stop: async () => {} } as HttpFront
  })
  onTestFinished(() => start.mockRestore())
  const line = await new Promise<string>((resolve) => {
    const log = (_: object, text: string) => resolve(text)
    const front = {
      routes: [],
      login: undefined,
      memoryBytes: 0,
      hosts: () => [],
      origins: () => [],
    }
    const options = { ...front, timers: io.timers, address: { host, port: 9150 } }
    const port = new MetricsPort(options, { info: log, warn: log, error: log })
    onTestFinished(() => port.stop())
  })
  expect(line).toContain(expected)
})

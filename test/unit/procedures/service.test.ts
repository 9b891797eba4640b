import { expect, test } from 'vitest'
import type { ServiceHost } from '../../../src/io/service-host.ts'
import { SOCKET } from '../../../src/procedures/names.ts'
import { stopService } from '../../../src/procedures/service.ts'

test('a socket that a restarting service has opened again is stopped again', async () => {
  const states = ['active', 'active', 'inactive']
  const host = {
    stop: async (unit: string) => void (unit === SOCKET && states.shift()),
    units: async () => [{ activeState: states[0] }],
  }
  await stopService(host as unknown as ServiceHost)
  expect(states).toEqual(['inactive'])
})

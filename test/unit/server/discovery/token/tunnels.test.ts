import { expect, test } from 'vitest'
import type { Stream } from '../../../../../src/io/io.ts'
import { TUNNEL } from '../../../../../src/protocol/cluster/tunnel.ts'
import { Tunnels, type TunnelsOptions } from '../../../../../src/server/discovery/token/tunnels.ts'
import { nullStream } from '../../../../../src/server/memcached/null-stream.ts'
import { ManualTimers } from '../../../../support/io/manual-timers.ts'

test('a refused tunnel leaves no timer once it has closed', () => {
  const timers = new ManualTimers()
  const tunnels = new Tunnels({ io: { timers }, hasUsers: false } as unknown as TunnelsOptions)
  const handler = tunnels.accept(nullStream({} as Stream), TUNNEL.loggedIn)
  expect(timers.waitingCount).toBe(1)
  handler.onClose(null)
  expect(timers.waitingCount).toBe(0)
})

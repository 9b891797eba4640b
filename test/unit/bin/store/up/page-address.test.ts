import { once } from 'node:events'
import net from 'node:net'
import { expect, test } from 'vitest'
import { mayOfferProxy, pagePortOf } from '../../../../../bin/store/up/page-address.ts'
import { freePorts } from '../../../../support/ports.ts'

test('raftcached up prints no page address if another program has the port', async ({
  onTestFinished,
}) => {
  const lbhport = await freePorts(2)
  const options = { cip: '127.0.0.1', cport: lbhport + 1 - 1_000 }
  expect(await pagePortOf({ ...options, lbhport })).toBe(lbhport)
  const other = net.createServer().listen(lbhport, options.cip)
  onTestFinished(() => void other.close())
  await once(other, 'listening')
  expect(await pagePortOf({ ...options, lbhport })).toBe(lbhport + 1)
  expect(await pagePortOf({ ...options, hport: 0 })).toBeNull()
})

test.each([
  { cport: 11_211 },
  { cport: 11_209 },
  { cport: 10_211 },
  { cport: 12_211 },
  { sport: 11_210 },
  { hport: 11_211 },
  { lbcport: 11_211 },
  { lbhport: 12_211 },
])('raftcached up offers no proxy that would take the port of a member: %o', async (ports) => {
  const defaults = { cip: '127.0.0.1', servers: 3, cport: 7_001, sport: 6_001, lbcport: 5_002 }
  expect(await mayOfferProxy({ ...defaults, ...ports })).toBe(false)
})

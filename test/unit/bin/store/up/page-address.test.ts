import { once } from 'node:events'
import net from 'node:net'
import { expect, test } from 'vitest'
import { pagePortOf } from '../../../../../bin/store/up/page-address.ts'
import { freePorts } from '../../../../support/ports.ts'

test('store up prints no page address if another program has the port', async ({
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

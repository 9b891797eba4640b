/** `pause-writes`, with which an undo of the takeover holds the clients. */
import { expect, test } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { startStandalone } from '../support/fixtures.ts'

const REFUSED = /^SERVER_ERROR not stored: an administrator has paused/

test('a pause refuses every write and no read, until its time or its connection ends', async () => {
  const server = await startStandalone('--keep', 's:', '--cache-mode')
  const [admin, client] = [await server.connect(), await server.connect()]
  await client.set('s:1', 'a')
  // The write before the pause is still in flight.
  expect(await admin.request('set s:2 0 0 1\r\nx\r\npause-writes 60000\r\n')).toBe('STORED')
  expect(await admin.line()).toMatch(/^BUSY/)
  expect(await admin.request('pause-writes 60000\r\n')).toBe('OK')
  for (const write of ['set s:1 0 0 1\r\nb', 'delete s:1', 'touch s:1 -1', 'flush_all'])
    expect(await client.request(`${write}\r\n`)).toMatch(REFUSED)
  expect((await client.get(['s:1'])).get('s:1')).toBe('a')

  expect(await admin.request('pause-writes 50\r\n')).toBe('OK')
  await eventually('the time limit', async () => (await client.set('s:1', 'b')) === 'STORED')
  expect(await admin.request('pause-writes 99999\r\n')).toBe('OK')
  admin.close()
  await eventually('the release', async () => (await client.set('s:1', 'c')) === 'STORED')
})

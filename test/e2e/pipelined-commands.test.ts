/** Requests without a slot, batches and pooled buffers give the same replies as lone, logged requests. */
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { startStandalone } from '../support/fixtures.ts'
import { freePorts } from '../support/ports.ts'

const VOLATILE = ['--volatile-cache', '--keep', 'kept']

const key = fc.constantFrom('a', 'b', 'kept')
const value = fc.constantFrom('', '7', 'text', 'm'.repeat(3_000), 'l'.repeat(40_000))
const exptime = fc.constantFrom(0, 1_000, -1)
const request = fc
  .tuple(key, key, value, exptime)
  .chain(([one, other, data, seconds]) =>
    fc.constantFrom(
      `set ${one} 1 ${seconds} ${data.length}\r\n${data}\r\n`,
      `add ${one} 2 0 ${data.length}\r\n${data}\r\n`,
      `ms ${one} ${data.length} F3 T${seconds} k s\r\n${data}\r\nms ${other} 1 q\r\n9\r\n`,
      `ms ${one} 1 Oone\r\n1\r\nms ${other} ${data.length} MA\r\n${data}\r\n`,
      `delete ${one}\r\n`,
      `incr ${one} 5\r\n`,
      `touch ${one} ${seconds}\r\n`,
      `get ${one}\r\nget ${other}\r\n`,
      `get ${one} ${other} ${one}\r\n`,
      `gat ${seconds} ${one}\r\n`,
      `gat ${seconds} ${one} ${other}\r\n`,
      `mg ${one} v f k s\r\nmg ${other} v f k s\r\n`,
      `mg ${one} s q\r\nmg YQ== s b\r\nmg ${other} s b\r\n`,
    ),
  )

function converse(port: number, requests: string): Promise<string> {
  return text(connect(port, '127.0.0.1').end(requests))
}

test('a pipeline is answered like its requests one by one', async () => {
  const [reference, logged, volatile] = await Promise.all([
    startStandalone(),
    startStandalone(),
    startStandalone(...VOLATILE),
  ])
  const property = fc.asyncProperty(fc.array(request, { minLength: 30 }), async (requests) => {
    let expected = ''
    for (const each of requests) expected += await converse(reference.port, each)
    for (const { port } of [logged, volatile])
      expect(await converse(port, requests.join(''))).toBe(expected)
  })
  await fc.assert(property, { seed: 1, numRuns: 10, endOnFailure: true })
})

test('a get and touch sets the expiry of a cached item, and counts as a touch', async () => {
  const served = await startStandalone(...VOLATILE)
  const replies = await converse(
    served.port,
    'set a 1 0 1\r\nx\r\ngat 500 a\r\ngat 500 b\r\nmg a t\r\n',
  )
  expect(replies).toMatch(/^STORED\r\nVALUE a 1 1\r\nx\r\nEND\r\nEND\r\nHD t(500|499)\r\n$/)
  expect(await served.stats()).toMatchObject({ cmd_touch: '2', touch_hits: '1', touch_misses: '1' })
})

test('contended conditional HTTP writes keep no buffer for each attempt', async () => {
  const port = await freePorts(1)
  const served = await startStandalone('--hport', `${port}`)
  const request = { method: 'PUT', body: 'x'.repeat(3_000), headers: { 'If-None-Match': '"1"' } }
  const put = () => fetch(`http://127.0.0.1:${port}/v1/keys/a`, request)
  const replies = await Promise.all(Array.from({ length: 40 }, put))
  expect(replies.map(({ status }) => status)).toContain(204)
  expect(served.log).not.toContain('MaxListenersExceededWarning')
})

test.each([[[]], [VOLATILE]])(
  'long values of concurrent HTTP requests stay apart: %j',
  async (flags) => {
    const port = await freePorts(1)
    await startStandalone('--hport', `${port}`, ...flags)
    const writeAndRead = async (letter: string): Promise<void> => {
      const url = `http://127.0.0.1:${port}/v1/keys/${letter}`
      for (let round = 0; round < 5; round++) {
        const body = `${letter}${round}`.repeat(50_000)
        expect((await fetch(url, { method: 'PUT', body })).status).toBe(204)
        expect((await (await fetch(url)).text()) === body).toBe(true)
      }
    }
    await Promise.all([...'abcdefgh'].map(writeAndRead))
  },
)

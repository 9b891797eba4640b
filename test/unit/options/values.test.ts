import { expect, test } from 'vitest'
import { parseServer, parseServerAddresses } from '../../../src/options/values.ts'

test.each([
  ['web1', 'web1', 11_211],
  ['10.0.0.8', '10.0.0.8', 11_211],
  ['fd00::8', 'fd00::8', 11_211],
  ['[fd00::8]', 'fd00::8', 11_211],
  ['[fd00::8]:7001', 'fd00::8', 7001],
  ['web1:7001', 'web1', 7001],
])('--server %s is host %s and port %i', (text, host, port) => {
  expect(parseServer(text)).toEqual({ host, port })
})

test.each(['', '7001', ':7001', 'web1:', 'web1:x', 'web1,web2', 'web 1'])(
  '--server %j is refused with an example',
  (text) => {
    expect(() => parseServer(text)).toThrow(/ is like /)
  },
)

test("a proxy's list of servers may have hosts alone", () => {
  expect(parseServerAddresses('web1, web2:7001,')).toEqual([
    { host: 'web1', port: 11_211 },
    { host: 'web2', port: 7001 },
  ])
})

/** The unit files that a takeover reads and writes. */
import { expect, test } from 'vitest'
import { listenersOf, riskySetting, socketDropIn } from '../../../src/procedures/units.ts'

test("the socket listens on each of memcached's addresses", () => {
  const connections = new Map([
    ['26:addr', 'tcp:0.0.0.0:11211'],
    ['26:state', 'conn_listening'],
    ['27:addr', 'tcp6:[::]:11211'],
    ['27:state', 'conn_listening'],
    ['28:addr', 'tcp:127.0.0.1:40000'],
    ['28:state', 'conn_parse_cmd'],
  ])
  expect(socketDropIn(listenersOf(connections), null)).toContain(
    'ListenStream=\nListenStream=0.0.0.0:11211\nListenStream=[::]:11211\nBindIPv6Only=ipv6-only\n',
  )
})

test('a Unix socket keeps its mode and its owner', () => {
  expect(socketDropIn(['/run/100% a.sock'], { mode: 0o140770, uid: 7, gid: 8 })).toContain(
    'ListenStream=/run/100%% a.sock\nSocketMode=0770\nExecStartPost=chown 7:8 "/run/100%% a.sock"\n',
  )
})

test("a drop-in of memcached may set limits, but not the service's user", () => {
  expect(riskySetting('[Service]\n# User=a\nLimitNOFILE=8192\nRestart=always\n')).toBeNull()
  expect(riskySetting('Slice=a.slice\nMemoryAccounting=yes\nTasksMax=infinity\r\n')).toBeNull()
  expect(riskySetting('Slice=a.slice\nMemoryMax=80M\n')).toBe('MemoryMax')
  expect(riskySetting('[Service]\n User = memcache\n')).toBe('User')
})

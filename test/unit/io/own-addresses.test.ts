/** Temporary IPv6 addresses, with a mocked kernel. The simulator replaces this layer, so no seed reaches it. */
import dgram from 'node:dgram'
import { EventEmitter } from 'node:events'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Io } from '../../../src/io/io.ts'
import { createHostNetwork } from '../../../src/io/own-addresses.ts'

const LASTING = 'fd00::1'
const TEMPORARY = 'fd00::2'
/** Its network has no lasting address. */
const LONE_TEMPORARY = 'fd01::2'
const IF_INET6 = `fd000000000000000000000000000002 02 40 00 01     eth0
fd000000000000000000000000000001 02 40 00 80     eth0
fd010000000000000000000000000002 02 40 00 01     eth0
`

const network = createHostNetwork({} as Io)

beforeEach(() => {
  const { readFileSync } = fs
  vi.spyOn(fs, 'readFileSync').mockImplementation((path, options) =>
    path === '/proc/net/if_inet6' ? IF_INET6 : readFileSync(path, options),
  )
  vi.spyOn(os, 'networkInterfaces').mockReturnValue({
    eth0: [TEMPORARY, LASTING, LONE_TEMPORARY].map(
      (address) => ({ address }) as os.NetworkInterfaceInfo,
    ),
  })
  syncBuiltinESMExports()
})

afterEach(() => {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
})

function chosenForSource(address: string): Promise<string | null> {
  const socket = new EventEmitter()
  Object.assign(socket, {
    connect: () => socket.emit('connect'),
    address: () => ({ address }),
    close: (onClosed: () => void) => onClosed(),
  })
  vi.spyOn(dgram, 'createSocket').mockReturnValue(socket as dgram.Socket)
  return network.addressTowards({ host: '::1', port: 6001 })
}

test('temporary addresses are not listed', () => {
  expect(network.ownAddresses()).toEqual([LASTING])
})

test('a lasting address of the same network replaces a temporary source', async () => {
  expect(await chosenForSource(TEMPORARY)).toBe(LASTING)
  expect(await chosenForSource(LASTING)).toBe(LASTING)
  expect(await chosenForSource(LONE_TEMPORARY)).toBeNull()
})

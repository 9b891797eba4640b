/** The manual's advice for memjs, against a mock server that breaks connections at chosen writes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { kill } from '../../support/processes.ts'

// memjs has no type declarations.
const { Utils } = createRequire(import.meta.url)('memjs')

const SET_OPCODE = 0x01
const RESPONSE_MAGIC = 0x81

/** The program has at most one request in flight, and each request fits in one packet. */
async function startServer(written: string[]): Promise<number> {
  const server = createServer((socket) => {
    socket.on('error', () => {})
    socket.on('data', (bytes) => {
      const { header, val } = Utils.parseMessage(bytes)
      if (header.opcode === SET_OPCODE) {
        written.push(String(val))
        // memjs never answers this call.
        if (written.length === 1) return socket.end()
        // memjs repeats every call that the client has not answered.
        if (written.length === 3) return socket.resetAndDestroy()
      }
      const response = Utils.makeRequestBuffer(header.opcode, '', '', '', header.opaque)
      response[0] = RESPONSE_MAGIC
      return socket.write(response)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

test('memjs continues after a deadline, and does not repeat the abandoned write', async () => {
  const written: string[] = []
  const port = await startServer(written)
  const path = join(import.meta.dirname, 'lists', 'npm-memjs.mjs')
  const program = spawn(process.execPath, [path, `127.0.0.1:${port}`], { stdio: 'ignore' })
  onTestFinished(() => kill(program))

  await eventually('five writes', () => written.length >= 5, 30_000)

  expect(written.slice(0, 5)).toEqual(['0', '1', '2', '2', '3'])
}, 60_000)

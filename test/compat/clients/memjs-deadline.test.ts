/** The manual's example for memjs, against a mock server that leaves chosen writes unanswered. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { blocksOf } from '../../support/docs/pages.ts'
import { eventually } from '../../support/eventually.ts'
import { kill } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'

// memjs has no type declarations.
const { Utils } = createRequire(import.meta.url)('memjs')

const RESPONSE_MAGIC = 0x81

const EXAMPLE = blocksOf('js', 'docs/guides/connect-a-client.md').find((code) =>
  code.includes('memjs'),
)
/** Replaces the example's own calls. Its pauses are longer than that of memjs before a retry. */
const WRITES = `for (let n = 0; ; n++) {
  await call('set', 'key', String(n), {}).catch(() => {})
  await new Promise((resolve) => setTimeout(resolve, 400))
}`

type Fault = (socket: Socket) => void

/** The program has at most one request in flight, and each request fits in one packet. */
async function startServer(written: string[], faults: Record<string, Fault>): Promise<number> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('error', () => {})
    socket.on('data', (bytes) => {
      const { header, val } = Utils.parseMessage(bytes)
      const fault = faults[written.length]
      written.push(String(val))
      if (fault) return fault(socket)
      const response = Utils.makeRequestBuffer(header.opcode, '', '', '', header.opaque)
      response[0] = RESPONSE_MAGIC
      return socket.write(response)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

test.each<[string, Fault]>([
  ['closes the connection', (socket) => socket.end()],
  ['is silent', () => {}],
])(
  'if the server %s, the example continues, and does not repeat the abandoned write',
  async (_, fault) => {
    const written: string[] = []
    // After a reset, memjs retries every call that has no answer.
    const port = await startServer(written, { 0: fault, 2: (socket) => socket.resetAndDestroy() })
    const code = `${EXAMPLE?.replace('11211', `${port}`).replace(/^await call.*/ms, WRITES)}`
    const args = ['--input-type=module', '--eval', code]
    const program = spawn(process.execPath, args, { cwd: ROOT, stdio: 'ignore' })
    onTestFinished(() => kill(program))

    await eventually('five writes', () => written.length >= 5, 30_000)

    expect(written.slice(0, 5)).toEqual(['0', '1', '2', '3', '4'])
  },
  60_000,
)

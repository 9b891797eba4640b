/** Which HTTP requests end the idle mode of the heap check. It sets flags of V8, so it needs a process. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { freePorts } from '../../support/ports.ts'

/** Prints the requests after which the check has set its short timer. Only `becomeIdle` fires that timer. */
const SCRIPT = `
  import { once } from 'node:events'
  import net from 'node:net'
  import { Budget } from './dist/src/http/budget.js'
  import { HttpCall } from './dist/src/http/call.js'
  import { limitHeap } from './dist/src/io/heap.js'
  import { listenHttp } from './dist/src/io/http.js'

  let timer
  globalThis.setTimeout = (fire, delayMs) => (timer = { fire, delayMs, unref() {} })
  const isIdle = () => timer.delayMs >= 1000
  const becomeIdle = () => {
    while (!isIdle()) timer.fire()
  }
  limitHeap(() => 0)

  const address = { host: '127.0.0.1', port: Number(process.argv[1]) }
  const of = { query: '', common: [], budgets: { replies: new Budget(2 ** 20) }, isLast: () => true }
  const listener = await listenHttp(address, 10, {
    onRequest(request, response) {
      const body = Buffer.alloc(Number(request.url.slice(1)))
      request.resume().once('end', () => new HttpCall(request, response, of).reply(200, [], body))
    },
    onAnswered() {},
    isFull: () => false,
  })
  const large = 'x'.repeat(0x2000)
  for (const [name, line, ...rest] of [
    ['probe', 'GET /3', '', ''],
    ['short body', 'PUT /0', 'Content-Length: 1', '', 'x'],
    ['large body', 'PUT /0', 'Content-Length: ' + large.length, '', large],
    ['chunked body', 'PUT /0', 'Transfer-Encoding: chunked', '', '2000', large, '0', '', ''],
    ['large reply', 'GET /' + large.length, '', ''],
  ]) {
    becomeIdle()
    const socket = net.connect(address).resume()
    socket.write([line + ' HTTP/1.1', ...rest].join('\\r\\n'))
    await once(socket, 'close')
    if (!isIdle()) console.log(name)
  }
  await listener.close()`

test('large bodies and replies wake the heap check, and a health probe does not', async () => {
  const args = ['--input-type=module', '--eval', SCRIPT, String(await freePorts(1))]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  expect(stdout).toBe('large body\nchunked body\nlarge reply\n')
})

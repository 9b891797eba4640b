/** Streams with TLS, over real sockets. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import net from 'node:net'
import tls from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ClusterKeys, keyOf } from '../../../src/auth/cluster-keys.ts'
import { listenHttp } from '../../../src/io/http.ts'
import type { ConnectTls, ListenTls, Stream } from '../../../src/io/io.ts'
import { asClient } from '../../../src/io/tls.ts'
import { makePair } from '../../support/auth/certificates.ts'
import { suiteDirectory } from '../../support/directories.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/ports.ts'
import { io } from '../../support/processes.ts'

const directory = suiteDirectory()
const authority = makePair(directory, 'authority')
const signed = makePair(directory, 'signed', authority)
const stranger = makePair(directory, 'stranger')
const elsewhere = makePair(directory, 'elsewhere', authority, '127.0.0.9')
const ca = authority.cert

/** A port that answers with what it was sent, once its client has ended. */
async function echo(options?: ListenTls) {
  const address = { host: '127.0.0.1', port: await freePorts(1) }
  const seen = { text: '', openCount: 0 }
  const listener = await io.network.listen(
    address,
    (stream) => {
      let text = ''
      seen.openCount++
      stream.handle({
        onData: (chunk) => {
          text += chunk
          seen.text += chunk
        },
        onEnd: () => {
          stream.write(`${stream.keyId ?? ''}>${text}`)
          stream.end()
        },
        onClose: () => void seen.openCount--,
      })
    },
    true,
    options,
  )
  onTestFinished(async () => {
    await listener.close()
    while (seen.openCount !== 0) await new Promise((resolve) => setTimeout(resolve, 10))
  })
  const ask = (tls?: ConnectTls, text = 'secret') =>
    new Promise<string>((resolve) => {
      let reply = ''
      const onData = (chunk: Buffer) => {
        reply += chunk
      }
      const onClose = (error: Error | null) => resolve(reply || `failed: ${error?.message}`)
      const stream = io.network.connect(address, { onData, onEnd: () => {}, onClose }, tls)
      stream.write(text)
      stream.end()
    })
  return { ask, seen, address }
}

test('two keys work side by side, and no other one', async () => {
  const { ask, seen } = await echo(new ClusterKeys(['one', 'two']))
  const forged = { ...keyOf('three'), id: keyOf('one').id }
  for (const other of [undefined, keyOf('three'), forged, { ca }]) {
    expect(await ask(other)).toMatch(/^failed/)
  }
  expect(seen.text).toBe('')
  for (const key of ['one', 'two'].map(keyOf)) expect(await ask(key)).toBe(`${key.id}>secret`)
})

test('a certificate cannot substitute for the key', async () => {
  const { ask, seen } = await echo({ current: signed, acceptsPlain: false })
  expect([await ask(keyOf('one')), seen.text]).toEqual([expect.stringMatching(/^failed/), ''])
})

test('a session cannot be resumed after its key was removed', async () => {
  const keys = new ClusterKeys(['one'])
  const { address, seen } = await echo(keys)
  const { id: identity, secret: psk } = keys.first
  const talk = (session?: Buffer) =>
    new Promise<Buffer | undefined>((resolve) => {
      let next: Buffer | undefined
      const socket = tls.connect({
        ...address,
        ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
        maxVersion: 'TLSv1.2',
        session,
        rejectUnauthorized: false,
        pskCallback: () => ({ identity, psk }),
      })
      socket.on('secureConnect', () => {
        next = socket.getSession()
        socket.end('x')
      })
      socket
        .on('error', () => {})
        .on('close', () => resolve(next))
        .resume()
    })
  const session = await talk()
  keys.replace(['two'])
  await talk(session)
  expect(seen.text).toBe('x')
})

test('a port that accepts TLS and plaintext distinguishes them by the first byte', async () => {
  const { ask } = await echo({ current: signed, acceptsPlain: true })
  const long = 'x'.repeat(3_000_000)
  for (const options of [undefined, { ca }]) {
    expect(await ask(options)).toBe('>secret')
    expect((await ask(options, long)) === `>${long}`).toBe(true)
  }
})

test('nothing is sent to an unauthenticated server', async () => {
  const options = { current: stranger, acceptsPlain: false }
  const { ask, seen } = await echo(options)
  for (const each of [{ ca }, {}, asClient({ ...signed, ca })]) {
    expect(await ask(each)).toContain('a certificate that is not trusted')
  }
  options.current = elsewhere
  expect(await ask({ ca })).toContain('does not name 127.0.0.1')
  expect(await ask()).toBe('CLIENT_ERROR this port speaks TLS\r\n')
  expect(seen.text).toBe('')
  expect(await ask({ ca, servername: '127.0.0.9' })).toBe('>secret')
  expect(await ask(asClient(elsewhere))).toBe('>secret')
})

test('with a CA, only clients with its certificates are accepted', async () => {
  const { ask, seen } = await echo({ current: { ...signed, ca }, acceptsPlain: false })
  expect(await ask({ ca })).toContain('check --tls-cert')
  expect(await ask({ ca, ...stranger })).toContain('is signed by an authority')
  expect(seen.text).toBe('')
  expect(await ask({ ca, ...signed })).toBe('>secret')
})

test('an intermediate CA is trusted without its root, by servers and by clients', async () => {
  const issuer = makePair(directory, 'issuer', authority)
  const issued = makePair(directory, 'issued', issuer)
  const options = { current: { ...issued, ca: issuer.cert }, acceptsPlain: false }
  const { ask } = await echo(options)
  expect(await ask({ ca: issuer.cert, ...issued })).toBe('>secret')
  // The root has signed this one, but the intermediate CA has not.
  expect(await ask({ ca: issuer.cert, ...signed })).toContain('is signed by an authority')
  options.current = { ...signed, ca: issuer.cert }
  expect(await ask({ ca: issuer.cert, ...issued })).toContain('is not trusted')
  expect(await ask({ ca, ...issued })).toBe('>secret')
})

test('a failed handshake is reported with its client and its cause', async () => {
  const onHandshakeFailed = vi.fn()
  const current = { ...signed, ca }
  const { ask, address } = await echo({ current, acceptsPlain: false, onHandshakeFailed })
  await once(net.connect(address).end().resume(), 'close') // a TCP health check is no failure
  await ask({ ca, ...signed })
  for (const [options, cause] of [
    [undefined, 'does not use TLS'],
    [{ ca }, 'sent no certificate'],
    [{ ca, ...stranger }, 'rejected (DEPTH_ZERO_SELF_SIGNED_CERT)'],
    [keyOf('one'), 'no shared cipher'],
  ] as const) {
    await ask(options)
    const from = { host: '127.0.0.1', port: expect.any(Number) }
    await vi.waitFor(() => expect(onHandshakeFailed).toHaveBeenCalled(), 10_000)
    expect(onHandshakeFailed.mock.calls).toEqual([[from, expect.stringContaining(cause)]])
    onHandshakeFailed.mockClear()
  }
})

test('a client that disconnects during the handshake frees its connection slot', {
  timeout: 5_000,
}, async () => {
  const { address, seen } = await echo({ current: signed, acceptsPlain: false })
  const socket = net.connect(address).resume()
  socket.write('\x16\x03')
  await eventually('the slot is taken', () => seen.openCount === 1)
  await once(socket.end(), 'close')
  await eventually('the slot is free', () => seen.openCount === 0)
})

test('backpressure applies before the handshake too', async () => {
  const { address } = await echo({ current: signed, acceptsPlain: false })
  const handler = { onData() {}, onEnd() {}, onClose() {}, onDrain: vi.fn() }
  const stream = io.network.connect(address, handler, { ca })
  onTestFinished(() => stream.destroy())
  const long = Buffer.alloc(100_000)
  expect([stream.write('x'), stream.writeAll([long, long])]).toEqual([true, false])
  expect(stream.bufferedBytes).toBe(200_001)
  await vi.waitFor(() => expect(handler.onDrain).toHaveBeenCalledOnce(), 10_000)
})

test('a long reply is encrypted only as fast as it is read', async () => {
  const address = { host: '127.0.0.1', port: await freePorts(1) }
  let encryptedBytes = Number.NaN
  const listener = await listenHttp(
    address,
    1,
    {
      onAnswered() {},
      onBroken() {},
      isFull: () => false,
      onRequest({ socket }, response) {
        response.end(Buffer.alloc(1_000_000))
        encryptedBytes = Reflect.get(socket, '_handle').bytesWritten
      },
    },
    { current: signed, acceptsPlain: false },
  )
  onTestFinished(() => listener.close())
  const socket = tls.connect({ ...address, ca }).end('GET / HTTP/1.0\r\n\r\n')
  expect(Buffer.concat(await socket.toArray()).length).toBeGreaterThan(1_000_000)
  expect(encryptedBytes).toBeLessThan(100_000)
})

/** Sends the bytes over an encrypted stream with shared reads. Resolves when the receiver has all. */
async function transfer(bytes: Buffer, onData: (chunk: Buffer, stream: Stream) => void) {
  const keys = new ClusterKeys(['one'])
  const address = { host: '127.0.0.1', port: await freePorts(1) }
  const accept = (stream: Stream): void =>
    stream.handle({
      onData: (chunk) => onData(chunk, stream),
      onEnd: () => stream.end(),
      onClose() {},
    })
  const listener = await io.network.listen(address, accept, true, keys)
  onTestFinished(() => listener.close())
  await new Promise((onClose) => {
    const stream = io.network.connect(address, { onData() {}, onEnd() {}, onClose }, keys.first)
    stream.write(bytes)
    stream.end()
  })
}

test('shared reads allocate no buffer for a record', async () => {
  const memories = new Set<ArrayBufferLike>()
  await transfer(randomBytes(500_000), ({ buffer }) => memories.add(buffer))
  expect(memories.size).toBe(1)
})

test('paused streams with shared reads deliver nothing, and keep their own bytes in order', async () => {
  const transferWithPauses = async (): Promise<void> => {
    const sent = randomBytes(1_000_000)
    const received: Buffer[] = []
    let isPaused = false
    let earlyCount = 0
    await transfer(sent, (chunk, stream) => {
      if (isPaused) earlyCount++
      if (received.push(Buffer.from(chunk)) % 3 !== 0) return
      isPaused = true
      stream.pause()
      setTimeout(() => {
        isPaused = false
        stream.resume()
      }, 1)
    })
    expect([earlyCount, Buffer.concat(received).equals(sent)]).toEqual([0, true])
  }
  await Promise.all([transferWithPauses(), transferWithPauses()])
})

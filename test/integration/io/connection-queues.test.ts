/** The queues use internals of Node.js, so this test must pass on every supported version. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import net from 'node:net'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { QUEUE_LENGTH, QueueWriter } from '../../../src/io/connection-queues.ts'
import { ROOT } from '../../support/root.ts'

const RECEIVER = `
  import net from 'node:net'
  import { readQueue } from '${ROOT}/dist/src/io/connection-queues.js'
  process.stdin.resume().on('end', () => {
    for (const fd of [3, 4]) readQueue(fd, (handle, path) => new net.Socket({ handle }).end(path ?? 'tcp'))
  })`
/** It closes any connection that it takes from the queue. */
const PEER = `
  import { io } from '${ROOT}/dist/bin/lib/io.js'
  import { closeInherited, inheritQueue } from '${ROOT}/dist/src/io/inherited-connections.js'
  inheritQueue(3)
  closeInherited()
  process.stdin.resume().on('end', async () => {
    await io.network.listen({ host: '127.0.0.1', port: 0 }, () => {})
    setTimeout(() => process.stdout.write('listened', () => process.exit()), 200)
  })`

test('full queues keep their connections open after the sender has closed everything', async () => {
  const server = net.createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const receiver = spawn(process.execPath, ['--input-type=module', '--eval', RECEIVER], {
    stdio: ['pipe', 'ignore', 'inherit', 'pipe', 'pipe'],
  })
  onTestFinished(() => void receiver.kill())
  const ends = receiver.stdio.slice(3) as net.Socket[]
  const replies: Promise<string>[] = []
  const accepted: net.Socket[] = []
  while (accepted.length <= 2 * QUEUE_LENGTH) {
    replies.push(text(net.connect((server.address() as net.AddressInfo).port, '127.0.0.1')))
    accepted.push((await once(server, 'connection'))[0])
  }
  server.close()
  const streams = accepted.map((socket, at) => ({
    handle: Reflect.get(socket, '_handle'),
    remote: { host: at === 0 ? 'unix:/run/größe.sock' : '127.0.0.1', port: 0 },
    read: () => Buffer.alloc(0),
  }))
  expect(new QueueWriter(ends).send(streams)).toBe(2 * QUEUE_LENGTH)
  for (const socket of [...accepted, ...ends]) socket.destroy()
  receiver.stdin?.end()
  expect(await Promise.all(replies)).toEqual([
    '/run/größe.sock',
    ...Array(2 * QUEUE_LENGTH - 1).fill('tcp'),
    '',
  ])
})

test('a listener at another port, such as the peer port, leaves the connections queued', async () => {
  const server = net.createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1')
  const [accepted] = await once(server, 'connection')
  server.close()
  const receiver = spawn(process.execPath, ['--input-type=module', '--eval', PEER], {
    stdio: ['pipe', 'pipe', 'inherit', 'pipe'],
  })
  onTestFinished(() => {
    receiver.kill()
    for (const socket of [client, accepted]) socket.destroy()
  })
  const remote = { host: '127.0.0.1', port: 0 }
  const stream = { handle: Reflect.get(accepted, '_handle'), remote, read: () => Buffer.alloc(0) }
  new QueueWriter(receiver.stdio.slice(3)).send([stream])
  client.resume()
  receiver.stdin?.end()
  expect(await text(receiver.stdout as Readable)).toBe('listened')
  expect(client.readableEnded).toBe(false)
})

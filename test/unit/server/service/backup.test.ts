/** Streaming a backup to clients that are slow, disconnect, or are too many. */

import { expect, test } from 'vitest'
import type { Stream, StreamHandler } from '../../../../src/io/io.ts'
import type { Reader } from '../../../../src/server/read/reads.ts'
import type { Waiter } from '../../../../src/server/requests/writes.ts'
import { Backups } from '../../../../src/server/service/backup.ts'
import type { Backup } from '../../../../src/server/snapshots/memory-backup.ts'
import { ManualTimers, settle } from '../../../support/io/manual-timers.ts'
import { emptyDisk } from '../../../support/io/memory-disk.ts'
import { ReplicaStore } from '../../../support/server/memcached/client.ts'

const PATH = 'data/keystore'
const BYTES = 1_000_000
const CONTENT = Buffer.alloc(BYTES, 'keystore 1 ')

/** A server's side of a connection whose client takes what it is told to. */
function connect(open: () => Promise<Backup>, timers = new ManualTimers()) {
  let handler: StreamHandler | null = null
  const stream = {
    sent: [] as Buffer[],
    waitingBytes: 0,
    isSlow: true,
    isDestroyed: false,
    isEnded: false,
  }
  const close = () => {
    stream.isDestroyed = true
    handler?.onClose(null)
  }
  const write = (chunk: Uint8Array | string) => {
    const bytes = Buffer.from(chunk as string, 'latin1')
    stream.sent.push(bytes)
    stream.waitingBytes += bytes.length
    return !stream.isSlow
  }
  const fake: Stream = {
    remote: { host: 'client', port: 1 },
    handle: (given) => {
      handler = given
    },
    write,
    writeAll: (chunks) => write(Buffer.concat(chunks)),
    get bufferedBytes() {
      return stream.isSlow ? stream.waitingBytes : 0
    },
    pause: () => {},
    resume: () => {},
    end: () => {
      stream.isEnded = true
    },
    destroy: close,
  }
  const store = Object.assign(new ReplicaStore(), {
    write: (_command: Buffer, waiter: Waiter) =>
      waiter.done({ kind: 'applied', reply: 'STORED', index: 1 }),
    answer: () => 'x 1\r\nend\r\n',
    barrier: (reader: Reader) => reader.done(null),
    openBackup: open,
  })
  const clock = { monotonicMs: () => 0, passedMs: () => 0, wallMs: () => 0 }
  store.connect(fake, { timers, clock })
  const settled = async () => {
    for (let round = 0; round < 5; round++) {
      timers.fire()
      await settle()
    }
  }
  return {
    stream,
    timers,
    close,
    settled,
    receive: (text: string) => handler?.onData(Buffer.from(text)),
    half: () => handler?.onEnd(),
    /** The client takes all that was written. */
    async take() {
      stream.waitingBytes = 0
      handler?.onDrain?.()
      await settle()
    },
    text: () => Buffer.concat(stream.sent).toString('latin1'),
  }
}

/** A server with a keystore file, and what is read of it. */
async function server(failure: string | null = null) {
  const disk = await emptyDisk('data')
  disk.put(PATH, CONTENT)
  const seen = { readBytes: 0, openCount: 0 }
  const open = disk.open.bind(disk)
  disk.open = async (path, options) => {
    const file = await open(path, options)
    seen.openCount++
    return {
      ...file,
      read: async (offset, length) => {
        const bytes = await file.read(offset, length)
        seen.readBytes += bytes.length
        return bytes
      },
      close: () => {
        seen.openCount--
        return file.close()
      },
    }
  }
  const backups = new Backups({
    barrier: (done) => done(failure),
    openSnapshot: async () => {
      const file = await disk.open(PATH, { create: false })
      return { file, bytes: await file.size(), close: () => file.close() }
    },
  })
  return { disk, seen, backups, open: () => backups.open() }
}

const WHOLE = `BACKUP ${BYTES}\r\n${CONTENT.toString('latin1')}\r\nEND\r\n`

test('a slow client gets the backup chunk by chunk, and no chunk is read early', async () => {
  const { seen, open } = await server()
  const client = connect(open)
  client.receive('backup\r\n')
  await settle()
  expect(client.text()).toBe(`BACKUP ${BYTES}\r\n`)
  let takenCount = 0
  while (client.stream.waitingBytes > 0) {
    expect(client.stream.waitingBytes).toBeLessThanOrEqual(256 * 1024)
    expect(seen.readBytes).toBeLessThanOrEqual(takenCount * 256 * 1024)
    await client.take()
    takenCount++
  }
  expect(client.text()).toBe(WHOLE)
  expect(takenCount).toBeGreaterThan(4)
  expect(seen.openCount).toBe(0)
})

test('surrounding requests keep their order, and a half-closed client gets everything', async () => {
  const client = connect((await server()).open)
  client.stream.isSlow = false
  client.receive('get a\r\nbackup\r\nset k 0 0 1\r\nv\r\nget-servers\r\n')
  client.half()
  await client.settled()
  expect(client.text()).toBe(`END\r\n${WHOLE}STORED\r\nx 1\r\nend\r\n`)
  expect(client.stream.isEnded).toBe(true)
})

test('a client that disconnects midway leaves nothing open', async () => {
  const { seen, open } = await server()
  const client = connect(open)
  client.receive('backup\r\n')
  await settle()
  await client.take()
  expect(seen.openCount).toBe(1)
  client.close()
  await settle()
  expect(seen.openCount).toBe(0)
  expect(seen.readBytes).toBeLessThan(BYTES)
})

test('a client that stops reading is disconnected', async () => {
  const { seen, open } = await server()
  const client = connect(open)
  client.receive('backup\r\n')
  await settle()
  client.timers.fire()
  await settle()
  expect(client.stream.isDestroyed).toBe(true)
  expect(seen.openCount).toBe(0)
})

/** The client takes what is there each so often, until it has all or is cut off. */
async function takeEvery(client: ReturnType<typeof connect>, ms: number): Promise<void> {
  client.receive('backup\r\n')
  await settle()
  while (client.stream.waitingBytes > 0) {
    client.timers.advance(ms)
    await settle()
    if (client.stream.isDestroyed) return
    await client.take()
  }
}

test('a client that reads each chunk in time, but the whole too slowly, is disconnected', async () => {
  const { seen, open } = await server()
  const slow = connect(open)
  await takeEvery(slow, 29_000)
  expect(slow.stream.isDestroyed).toBe(true)
  expect(seen.openCount).toBe(0)
  const steady = connect(open)
  await takeEvery(steady, 5_000)
  expect(steady.text()).toBe(WHOLE)
  steady.timers.advance(3_600_000)
  expect(steady.stream.isDestroyed).toBe(false)
})

test('at most two backups run at a time', async () => {
  const { open } = await server()
  const clients = [connect(open), connect(open), connect(open)]
  for (const client of clients) client.receive('backup\r\n')
  await settle()
  const [first, , third] = clients
  expect(third?.text()).toBe('SERVER_ERROR no backup: busy: 2 backups are under way\r\n')
  first?.close()
  await settle()
  const fourth = connect(open)
  fourth.receive('backup\r\n')
  await settle()
  expect(fourth.text()).toBe(`BACKUP ${BYTES}\r\n`)
})

test('a refusal is one line, and the connection stays open', async () => {
  const { open, disk, backups } = await server('no leader confirmed the read within 1 ms')
  const client = connect(open)
  client.stream.isSlow = false
  client.receive('backup\r\nget-servers\r\n')
  await client.settled()
  expect(client.text()).toBe(
    'SERVER_ERROR no backup: no leader confirmed the read within 1 ms\r\nx 1\r\nend\r\n',
  )
  await disk.remove(PATH)
  for (let round = 0; round < 3; round++) await expect(backups.open()).rejects.toThrow('no leader')
})

test('a read error in the file closes the connection before the end', async () => {
  const { open } = await server()
  const client = connect(async () => ({ ...(await open()), bytes: BYTES + 1 }))
  client.stream.isSlow = false
  client.receive('backup\r\n')
  await client.settled()
  expect(client.stream.isDestroyed).toBe(true)
  expect(client.text()).not.toContain('END')
})

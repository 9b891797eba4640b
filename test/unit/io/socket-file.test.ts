import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { Listener } from '../../../src/io/io.ts'
import { createNodeIo } from '../../../src/io/node-js.ts'
import { SOCKET_PATH_BYTES_MAX } from '../../../src/io/socket-file.ts'
import { testDirectory } from '../../support/directories.ts'

const { network } = createNodeIo()
let directory: string
let path: string
const listeners: Listener[] = []

beforeEach(() => {
  directory = testDirectory()
  path = join(directory, 's')
})

afterEach(async () => {
  for (const listener of listeners.splice(0)) await listener.close()
})

/** A listener that answers with what it was sent, and with where that came from. */
async function listen(at = path, mode = 0o700): Promise<Listener> {
  const listener = await network.listenAtFile(
    { path: at, mode },
    (stream) =>
      stream.handle({
        onData: (chunk) => void stream.write(`${stream.remote.host} ${chunk}`),
        onEnd: () => stream.end(),
        onClose: () => {},
      }),
    true,
  )
  listeners.push(listener)
  return listener
}

async function answer(at = path): Promise<string> {
  const socket = net.connect({ path: at })
  socket.end('x')
  let text = ''
  for await (const chunk of socket) text += chunk
  return text
}

/** Leaves a socket at `path` on which nobody listens, as a process that was killed does. */
async function leaveBehind(): Promise<void> {
  const server = net.createServer().listen(path)
  await once(server, 'listening')
  // Node removes the file that has the name which it was given.
  renameSync(path, `${path}.old`)
  await new Promise((resolve) => server.close(resolve))
  renameSync(`${path}.old`, path)
  expect(lstatSync(path).isSocket()).toBe(true)
}

test('the listener answers on its socket file, and removes it on close', async () => {
  const listener = await listen()
  expect(await answer()).toBe(`unix:${path} x`)
  await listener.close()
  expect(existsSync(path)).toBe(false)
})

test.each(['700', '770', '777', '600'])(
  'the socket file has mode %s, whatever the umask',
  async (digits) => {
    const mode = Number.parseInt(digits, 8)
    for (const umask of [0, 0o077]) {
      const before = process.umask(umask)
      const listener = await listen(path, mode)
      expect(process.umask(before)).toBe(umask)
      expect(lstatSync(path).mode & 0o777).toBe(mode)
      await listener.close()
    }
  },
)

test('a stale socket is replaced', async () => {
  await leaveBehind()
  await listen()
  expect(await answer()).toBe(`unix:${path} x`)
})

test('of several listeners that race for a stale socket, one wins', async () => {
  await leaveBehind()
  const outcomes = await Promise.allSettled([listen(), listen(), listen()])
  expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  expect(await answer()).toBe(`unix:${path} x`)
})

test('a socket in use is left alone', async () => {
  await listen()
  await expect(listen()).rejects.toThrow(
    `another process listens at the Unix socket ${path}: stop it, or choose another path`,
  )
  expect(await answer()).toBe(`unix:${path} x`)
})

describe('a file that is not a socket is never removed:', () => {
  const kinds: [string, () => void][] = [
    ['a file', () => writeFileSync(path, 'mine')],
    ['a directory', () => mkdirSync(path)],
    ['a pipe', () => void execFileSync('mkfifo', [path])],
    ['a link that leads nowhere', () => symlinkSync('nowhere', path)],
  ]
  test.each(kinds)('%s', async (_, make) => {
    make()
    const before = lstatSync(path)
    await expect(listen()).rejects.toThrow(
      `${path} exists and is not a Unix socket: choose another`,
    )
    expect(lstatSync(path)).toEqual(before)
    if (before.isFile()) expect(readFileSync(path, 'utf8')).toBe('mine')
  })

  test('a link to a stale socket', async () => {
    await leaveBehind()
    symlinkSync('s', join(directory, 'link'))
    await expect(listen(join(directory, 'link'))).rejects.toThrow('exists and is not a Unix socket')
    expect(lstatSync(path).isSocket()).toBe(true)
  })
})

test('a path may be as long as the system allows, and no longer', async () => {
  const longest = path.padEnd(SOCKET_PATH_BYTES_MAX, 's')
  await listen(longest)
  expect(await answer(longest)).toBe(`unix:${longest} x`)
  await expect(listen(`${longest}s`)).rejects.toThrow(
    / is too long for a Unix socket, with \d+ bytes: choose a path of \d+ at most$/,
  )
})

test('a directory that is missing is named', async () => {
  for (const at of ['none/s', 'file/s']) {
    writeFileSync(join(directory, 'file'), '')
    const missing = join(directory, at)
    await expect(listen(missing)).rejects.toThrow(
      `there is no directory ${join(missing, '..')}: create it`,
    )
  }
})

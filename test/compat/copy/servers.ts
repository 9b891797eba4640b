/** Real memcached servers, a store, the copy command, and a client for keys of any bytes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import net from 'node:net'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { startStandalone } from '../../support/fixtures.ts'
import { freePorts } from '../../support/ports.ts'
import { commandPath, kill } from '../../support/processes.ts'
import type { TestStandalone } from '../../support/standalone.ts'

export async function startRealMemcached(flags: string[] = [], wantedPort?: number) {
  const port = wantedPort ?? (await freePorts(1))
  const user = process.getuid?.() === 0 ? ['-u', 'root'] : []
  const child = spawn('memcached', ['-l', '127.0.0.1', '-p', `${port}`, ...user, ...flags])
  const stop = () => kill(child, 'SIGKILL')
  onTestFinished(stop)
  await once(child, 'spawn')
  for (;;) {
    const socket = net.connect(port, '127.0.0.1')
    const isUp = await once(socket, 'connect').then(
      () => true,
      () => false,
    )
    socket.destroy()
    if (isUp) return { port, address: `127.0.0.1:${port}`, stop }
    await sleep(20)
  }
}

/** Runs `client` with `--json` in the store's directory. */
export function startCopy(store: TestStandalone, ...args: string[]) {
  const argv = [commandPath('client'), ...args, '--json', '--server', store.address]
  const child = spawn(process.execPath, argv, { cwd: store.directory })
  onTestFinished(() => kill(child, 'SIGKILL'))
  const lines: Record<string, number | string>[] = []
  let [stderr, isOver] = ['', false]
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(JSON.parse(line)))
  child.stderr.on('data', (chunk) => {
    stderr += chunk
  })
  const ended = once(child, 'close').then(([code]) => {
    isOver = true
    return { code, stderr, last: lines.at(-1) }
  })
  /** Resolves once a whole pass has run since this call. */
  const caughtUp = async () => {
    for (const count = lines.length + 2; lines.length < count; await sleep(10)) {
      if (isOver) throw new Error(`the copy has ended: ${stderr} ${JSON.stringify(lines.at(-1))}`)
    }
  }
  const stop = (signal: NodeJS.Signals = 'SIGINT') => {
    child.kill(signal)
    return ended
  }
  return { pid: child.pid as number, lines, ended, caughtUp, stop }
}

/** Keys and values are latin1 strings. */
export function binaryClient(port: number) {
  const socket = net.connect(port, '127.0.0.1').on('error', () => {})
  onTestFinished(() => void socket.destroy())
  const waiting: ((packet: Buffer) => void)[] = []
  let input = Buffer.alloc(0)
  socket.on('data', (chunk: Buffer) => {
    input = Buffer.concat([input, chunk])
    while (input.length >= 24 && input.length >= 24 + input.readUInt32BE(8)) {
      const end = 24 + input.readUInt32BE(8)
      waiting.shift()?.(input.subarray(0, end))
      input = input.subarray(end)
    }
  })
  const ask = (opcode: number, key: string, extras: number[] = [], value = '') => {
    const head = Buffer.alloc(24 + 4 * extras.length)
    head.set([0x80, opcode, 0, key.length, 4 * extras.length])
    head.writeUInt32BE(head.length - 24 + key.length + value.length, 8)
    for (const [at, each] of extras.entries()) head.writeUInt32BE(each, 24 + 4 * at)
    socket.write(Buffer.concat([head, Buffer.from(key + value, 'latin1')]))
    return new Promise<Buffer>((resolve) => waiting.push(resolve))
  }
  return {
    set: (key: string, value: string, exptime = 0, flags = 0) =>
      ask(1, key, [flags, exptime], value),
    delete: (key: string) => ask(4, key),
    touch: (key: string, exptime: number) => ask(0x1c, key, [exptime]),
    flush: () => ask(8, ''),
    get: async (key: string) => {
      const packet = await ask(0, key)
      return packet.readUInt16BE(6) === 0 ? packet.toString('latin1', 28) : null
    },
  }
}

/** Changes the first reply that matches, or closes the connection instead if `change` gives null. */
export async function startInterceptor(
  to: number,
  pattern: RegExp,
  change: (text: string) => Promise<string | null>,
) {
  const port = await freePorts(1)
  const interceptor = { address: `127.0.0.1:${port}`, isDue: true }
  const listener = net.createServer((client) => {
    const server = net.connect(to, '127.0.0.1').on('error', () => {})
    client.on('error', () => {}).pipe(server)
    server.on('data', async (chunk) => {
      const text = chunk.toString('latin1')
      if (!interceptor.isDue || !pattern.test(text)) return void client.write(chunk)
      interceptor.isDue = false
      const changed = await change(text)
      if (changed === null) client.destroy()
      else client.write(changed, 'latin1')
    })
  })
  listener.listen(port, '127.0.0.1')
  onTestFinished(() => void listener.close())
  return interceptor
}

export async function prepare(flags: string[] = []) {
  const [memcached, store] = await Promise.all([
    startRealMemcached(flags),
    startStandalone('--keep', 's:'),
  ])
  const from = ['import', '--from-memcached', memcached.address]
  const copy = (...args: string[]) => startCopy(store, ...from, ...args)
  return {
    memcached,
    store,
    copy,
    old: binaryClient(memcached.port),
    fresh: binaryClient(store.port),
  }
}

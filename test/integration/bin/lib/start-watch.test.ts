/** What clients and commands learn from a server whose start does not end. */
import net from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { io } from '../../../../bin/lib/io.ts'
import { isOnlyStandalone } from '../../../../bin/lib/standalone.ts'
import { StartWatch } from '../../../../bin/lib/start-watch.ts'
import { sleep } from '../../../../src/io/io.ts'
import { eventually } from '../../../support/eventually.ts'
import { freePorts } from '../../../support/ports.ts'

vi.mock('../../../../bin/lib/failed-starts.ts')

test('a stalled change on the disk refuses the clients, but a slow read does not', async () => {
  const never = new Promise<never>(() => {})
  vi.spyOn(io.disk, 'readFile').mockReturnValueOnce(never)
  vi.spyOn(io.disk, 'syncDirectory').mockReturnValueOnce(never)
  const now = vi.spyOn(io.clock, 'monotonicMs').mockReturnValue(0)
  const watch = new StartWatch({ addresses: [], path: undefined })
  const refuse = vi.spyOn(watch.sockets, 'refuse')
  onTestFinished(() => {
    watch.started()
    now.mockRestore()
  })
  void watch.watch(() => null)

  void watch.io.disk.readFile('data/keystore')
  now.mockReturnValue(60_000)
  void watch.io.disk.syncDirectory('data')
  await sleep(io.timers, 300)
  expect(refuse).not.toHaveBeenCalled()

  now.mockReturnValue(60_000 + watch.timeoutMs)
  await vi.waitFor(() => expect(refuse).toHaveBeenCalledWith(expect.stringContaining('stalled')))
})

test('the time in which the process was frozen does not count toward a stall', async () => {
  vi.spyOn(io.disk, 'syncDirectory').mockReturnValueOnce(new Promise<never>(() => {}))
  let nowMs = 0
  const now = vi.spyOn(io.clock, 'monotonicMs').mockImplementation(() => nowMs)
  const uptime = vi.spyOn(process, 'uptime').mockImplementation(() => nowMs / 1_000)
  const watch = new StartWatch({ addresses: [], path: undefined })
  const refuse = vi.spyOn(watch.sockets, 'refuse')
  onTestFinished(() => {
    watch.started()
    now.mockRestore()
    uptime.mockRestore()
  })
  const whyWaiting = vi.fn(() => null)
  const pass = async (ms: number) => {
    nowMs += ms
    whyWaiting.mockClear()
    await vi.waitFor(() => expect(whyWaiting).toHaveBeenCalled(), { timeout: 10_000, interval: 10 })
  }
  void watch.watch(whyWaiting)
  void watch.io.disk.syncDirectory('data')

  await pass(60_000)
  expect(refuse).not.toHaveBeenCalled()

  for (let passedMs = 0; passedMs < watch.timeoutMs; passedMs += 900) await pass(900)
  expect(refuse).toHaveBeenCalledWith(expect.stringContaining('stalled'))
})

test.each([false, true])(
  'a slow beginning counts as a wait, unless the previous process has served (%s)',
  async (hasPredecessor) => {
    const uptime = vi.spyOn(process, 'uptime').mockReturnValue(60)
    const watch = Object.assign(new StartWatch({ addresses: [], path: undefined }), {
      hasPredecessor,
    })
    const refuse = vi.spyOn(watch.sockets, 'refuse')
    onTestFinished(() => {
      watch.started()
      uptime.mockRestore()
    })
    const whyWaiting = vi.fn(() => 'it waits for the leader')
    void watch.watch(whyWaiting)
    await eventually('a poll', () => whyWaiting.mock.calls.length > 0)
    expect(refuse.mock.calls.length > 0).toBe(!hasPredecessor)
  },
)

test('a command without an address finds a server that is between two attempts', async () => {
  const host = '127.0.0.1'
  const port = await freePorts(2)
  const server = net.createServer((socket) => {
    socket.on('error', () => {}).resume()
    setTimeout(() => socket.end('SERVER_ERROR cannot start: no disk\r\n'), 1_500)
  })
  await new Promise<void>((resolve) => server.listen(port, host, resolve))
  onTestFinished(() => void server.close())
  expect(await isOnlyStandalone(io, { host, port: port + 1 }, { host, port })).toBe(true)
})

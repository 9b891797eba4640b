import { Command } from 'commander'
import { afterEach, expect, test, vi } from 'vitest'
import { io } from '../../../../bin/lib/io.ts'
import { Output } from '../../../../bin/lib/output.ts'
import { register } from '../../../../bin/store/status/command.ts'
import type { Stream } from '../../../../src/io/io.ts'
import { JOURNAL_FILE } from '../../../../src/procedures/names.ts'

afterEach(() => {
  vi.restoreAllMocks()
})

test('an unfinished procedure is reported once if the server does not answer', async () => {
  const journal = Buffer.from(JSON.stringify({ procedure: 'join', origin: 'none' }))
  vi.spyOn(io.disk, 'readFile').mockImplementation(async (path) =>
    path === JOURNAL_FILE ? journal : null,
  )
  vi.spyOn(io.network, 'connect').mockImplementation((_, handler) => {
    queueMicrotask(() => handler.onClose(Object.assign(new Error(), { code: 'ECONNREFUSED' })))
    return { write: () => true, destroy() {} } as unknown as Stream
  })
  const line = vi.spyOn(Output.prototype, 'line').mockReturnValue()
  const program = new Command()
  register(program)
  await expect(
    program.parseAsync(['status', '--server', '127.0.0.1:11211'], { from: 'user' }),
  ).rejects.toThrow(/^the server does not answer$/)
  expect(line.mock.calls).toEqual([[expect.stringMatching(/^! a join is unfinished/)]])
})

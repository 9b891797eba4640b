/** An embedded server that violates an invariant ends alone. Vitest fails on an uncaught error. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { serve } from '../../../bin/embedded.ts'
import { violated } from '../../../src/protocol/invariant.ts'
import { StateMachine } from '../../../src/server/keystore/state-machine.ts'
import { Raft } from '../../../src/server/raft/raft.ts'
import { RaftLog } from '../../../src/server/raft/raft-log.ts'
import { TextClient } from '../../support/text-client.ts'

let data: string

beforeEach(() => {
  data = mkdtempSync(join(tmpdir(), 'embedded-'))
})

afterEach(() => {
  vi.restoreAllMocks()
  rmSync(data, { recursive: true, force: true })
})

const fail = () => violated('planted', { index: 7 })

test.each([
  ["a connection's callback", () => vi.spyOn(Raft.prototype, 'propose')],
  ["the replica's loop", () => vi.spyOn(RaftLog.prototype, 'assertIndexes')],
  ['the state machine', () => vi.spyOn(StateMachine.prototype, 'apply')],
])('a violation in %s closes the server without a reply, and keeps its data', async (_, spy) => {
  const server = await serve({ data })
  const client = (await TextClient.connect(server.port)) as TextClient
  expect(await client.set('before', 'kept')).toBe('STORED')
  spy().mockImplementation(fail)
  expect(await client.set('after', 'x')).toBe('CLOSED')
  await expect(server.close()).rejects.toThrow('invariant violated: planted (index 7)')
  vi.restoreAllMocks()

  const again = await serve({ data, port: server.port })
  const next = (await TextClient.connect(again.port)) as TextClient
  expect((await next.get(['before'])).get('before')).toBe('kept')
  next.close()
  await again.close()
})

test('a violation during startup rejects `serve`, and releases the directory', async () => {
  vi.spyOn(RaftLog.prototype, 'assertIndexes').mockImplementation(fail)
  await expect(serve({ data })).rejects.toThrow('invariant violated')
  vi.restoreAllMocks()
  await (await serve({ data })).close()
})

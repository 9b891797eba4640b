/** Memory that a server retains for forwarded writes that no client waits for any more. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { ClientState, waiterOf } from '../../../../src/server/requests/writes.ts'
import { Member, REQUEST_TIMEOUT_MS } from '../../../support/server/node-harness.ts'

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc') as () => void

/** V8 gives the memory of buffers back a little after it has found them dead. */
async function heldBytes(): Promise<number> {
  for (let round = 0; round < 4; round++) {
    gc()
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  return process.memoryUsage().arrayBuffers
}

const BYTES = 1_000_000

async function heldAfterTimeouts(): Promise<number> {
  const member = await Member.start()
  await member.joinVoters('b', 1)
  const write = (bytes: number) => {
    const set = Buffer.from(`set k 0 0 ${bytes}\r\n${'x'.repeat(bytes)}\r\n`)
    member.replica.write(
      set,
      waiterOf(new ClientState(), () => {}),
    )
  }
  write(1)
  await member.machine.advance(10)
  const id = member.sent('forward')[0]?.requests[0]?.id ?? 0
  const outcome = { kind: 'applied', reply: 'OPEN', index: 513 } as const
  member.replica.receive({ type: 'forwardResp', from: 'b', to: 'me', results: [{ id, outcome }] })
  const before = await heldBytes()
  // The leader lives, but commits nothing: its followers' disks are full, or hang.
  for (let at = 0; at < 100; at++) {
    write(BYTES)
    await member.machine.advance(100)
    await member.hearLeader('b', 1)
    member.sent('forward')
  }
  for (let ms = 0; ms <= 2 * REQUEST_TIMEOUT_MS; ms += 100) {
    await member.machine.advance(100)
    await member.hearLeader('b', 1)
    member.sent('forward')
  }
  return (await heldBytes()) - before
}

test('timed-out writes use no memory', async () => {
  expect(await heldAfterTimeouts()).toBeLessThan(10 * BYTES)
})

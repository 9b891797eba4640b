import { expect, test } from 'vitest'
import type { Watch } from '../../../src/client/watch/watch.ts'
import type { HttpCall } from '../../../src/http/call.ts'
import { StreamMemory } from '../../../src/http/stream-memory.ts'
import { KIB, MIB } from '../../support/http/served.ts'

function start(limitBytes: number) {
  const time = { nowMs: 0 }
  const now = () => time.nowMs
  const memory = new StreamMemory(limitBytes, { monotonicMs: now, passedMs: now, wallMs: now })
  /** A stream with an event to write, whose client accepts one slice per `read`. */
  const open = (eventBytes: number) => {
    let accept = () => {}
    const call = {
      isGone: false,
      writeStream: () =>
        new Promise<void>((resolve) => {
          accept = resolve
        }),
      response: {
        destroy: () => {
          call.isGone = true
          accept()
        },
      },
    }
    const watch = { bytes: 0, end: () => memory.watchCount-- }
    memory.watchCount++
    const event = Buffer.alloc(eventBytes)
    const written = memory.write(call as unknown as HttpCall, watch as unknown as Watch, event)
    const read = () => {
      accept()
      return new Promise(setImmediate)
    }
    return { call, written, read }
  }
  return { memory, open, time }
}

test('when memory runs out, stalled streams are disconnected before a slow one', async () => {
  const { memory, open } = start(2 * MIB)
  const streams = [open(MIB), open(MIB), open(MIB), open(MIB)]
  await streams[0]?.read()
  expect(memory.allows(MIB)).toBe(true)
  expect(streams.map(({ call }) => call.isGone)).toEqual([false, true, true, false])
  await Promise.all([streams[1]?.written, streams[2]?.written])
  expect(memory.bytes).toBe(2 * MIB)
})

test('a stream within its share gives way to a large watch only once it has stalled', () => {
  const { memory, open, time } = start(MIB)
  const { call } = open(100 * KIB)
  memory.watchCount++
  memory.bytes += MIB
  expect([memory.allows(MIB), call.isGone]).toEqual([false, false])
  time.nowMs += 1_000
  expect([memory.allows(MIB), call.isGone]).toEqual([true, true])
})

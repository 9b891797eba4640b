/** Logs from before a cluster had shards. */
import { expect, test } from 'vitest'
import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { shardOfSession } from '../../../../src/protocol/commands/session-lines.ts'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import type { Config } from '../../../../src/server/raft/types.ts'

/** @returns the replies. */
function applyAll(machine: StateMachine, config: Config, commands: readonly string[]): string[] {
  machine.restore({ index: 0, timeMs: 1_000, flushAtMs: 0, config })
  return commands.map((command, at) => {
    const memory = Buffer.from(command)
    const entry = { index: at + 1, timeMs: 1_000, memory, bodyStart: 0, end: memory.length }
    return machine.apply(entry).line
  })
}

test('a flush_all in a version 9 log gets no number, or other shards would apply it again', () => {
  const machine = new StateMachine()
  const config = { members: [], floor: 2, protocol: 9, shard: { index: 0, count: 2 } }
  applyAll(machine, config, ['flush_all 0\r\n', 'flush_all 100\r\n'])
  expect(machine.flushes).toEqual({ done: 0, next: 0 })
})

test('sessions opened concurrently in an unsharded cluster stay with shard 0', () => {
  const config = { members: [], floor: 2, protocol: PROTOCOL }
  const replies = applyAll(new StateMachine(), config, ['open client\r\n', 'open client\r\n'])
  expect(replies.map((reply) => shardOfSession(Number(reply.split(' ')[1])))).toEqual([0, 0])
})

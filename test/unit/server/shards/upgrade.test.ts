/** Older logs, servers and load balancers, which know nothing of key migration. */
import { expect, test } from 'vitest'
import { decodeToServer, encodeDatagram } from '../../../../src/protocol/cluster/balancer.ts'
import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { shardOfSession } from '../../../../src/protocol/commands/session-lines.ts'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import type { Config } from '../../../../src/server/raft/types.ts'
import { leaderOf } from '../../../simulation/harness/clusters/resharding.ts'
import { SmallCluster } from '../../../simulation/harness/clusters/small-cluster.ts'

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

test('a second shard is refused while a server is older, and the reason names it', async () => {
  const cluster = new SmallCluster(() => {}, { oldRatio: 1, oldProtocol: 6 }, 1, 1, 4)
  const [old, ...others] = cluster.servers
  for (const server of others) server.upgrade()
  await cluster.pass(6_000)
  const divided = leaderOf(cluster, 0)?.server?.admin.reshard(2)
  expect(divided).toMatchObject({ isRefused: true, why: expect.stringContaining(`${old?.id}`) })
})

test('a second shard is refused while a load balancer is older', async () => {
  const asOlder = ({ balancer: { host } }: SmallCluster) => {
    const boot = host.boot.bind(host)
    host.boot = () => {
      const io = boot()
      const bindDatagrams: typeof io.network.bindDatagrams = async (...given) => {
        const socket = await io.network.bindDatagrams(...given)
        const send = socket.send.bind(socket)
        socket.send = (bytes, to) => {
          const message = decodeToServer(JSON.parse(bytes.toString()))
          const isAnswer = message?.type === 'registered'
          send(isAnswer ? encodeDatagram({ ...message, protocol: undefined }) : bytes, to)
        }
        return socket
      }
      return { ...io, network: { ...io.network, bindDatagrams } }
    }
  }
  const cluster = new SmallCluster(asOlder, {}, 1, 1, 4)
  await cluster.pass(6_000)
  const divided = leaderOf(cluster, 0)?.server?.admin.reshard(2)
  expect(divided).toMatchObject({ isRefused: true, why: expect.stringContaining('lb:5001') })
})

/** A leader that has slept does not know at first that another one has changed the cluster since. */
import { expect, test } from 'vitest'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

/** Asks the leader that is awake, and again when that has had its effect. */
async function change(cluster: SmallCluster, request: string): Promise<string> {
  const leader = cluster.servers.find(({ host, replica }) => {
    return !host.isPaused && replica?.raft.role === 'leader'
  })
  await cluster.ask(`${request}\r\n`, leader, 'end\r\n')
  await cluster.pass(200)
  return cluster.ask(`${request}\r\n`, leader, 'end\r\n')
}

test.each([
  ['shard-count 1', 'shard-count 2', 6],
  ['read-mode quorum', 'read-mode lease', 3],
  ['item-size-max 4096', 'item-size-max 8192', 3],
])('a deposed leader does not report %s as done', async (before, since, serverCount) => {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, serverCount)
  await cluster.pass(8_000)
  expect(await change(cluster, before)).toMatch(/^done/)
  const sleeper = cluster.leader as ServerProcess
  const talk = cluster.connect(sleeper)
  await cluster.pass(10)
  sleeper.host.suspend()
  talk.send(`${before}\r\n`)
  await cluster.pass(3_000)
  expect(await change(cluster, since)).toMatch(/^done|left to move/)
  sleeper.host.resume()
  await cluster.pass(3_000)
  expect(talk.replies).toMatch(/^waiting .*\r\nend\r\n$/)
})

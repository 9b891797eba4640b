import { expect, test } from 'vitest'
import { ClusterKeys } from '../../../../src/auth/cluster-keys.ts'
import { SmallCluster } from '../../../simulation/harness/clusters/small-cluster.ts'
import { Keyring } from '../../../simulation/harness/faults/keyring.ts'

test('no request in flight fails when another key becomes the primary', async () => {
  const keys = new Map<object, ClusterKeys>()
  const giveKeys = ({ world, network }: SmallCluster) => {
    const keyring = new Keyring(world, network, true)
    keyring.isStopped = true
    keyring.keysFor = (process) => keys.set(process, new ClusterKeys(['old', 'new'])).get(process)
  }
  const cluster = new SmallCluster(giveKeys, {}, 1, 2)
  await cluster.settle()
  await cluster.ask(`set k 0 0 10000\r\n${'x'.repeat(10_000)}\r\n`)
  const leaders = [cluster.leaderOf(0), cluster.leaderOf(1)]
  const [owner, asker] = leaders[0]?.replica?.machine.get('k') ? leaders : leaders.reverse()
  if (!owner || !asker) throw new Error('two leaders expected')
  await cluster.ask('touch k 1000\r\n', asker)

  // The outcome of the write waits behind the value.
  cluster.network.thinTo.set(asker.host.name, 50)
  const [reader, writer] = [cluster.connect(asker), cluster.connect(asker)]
  reader.send('get k\r\n')
  await cluster.pass(20)
  writer.send('set k 0 0 1\r\nv\r\n')
  await cluster.pass(80)
  keys.get(owner)?.replace(['new', 'old'])
  cluster.connect(owner).send('get a b c d e f\r\n') // for this it opens a new stream
  const { world } = cluster
  await world.runUntil(world.nowMs + 3_000, () =>
    [writer, reader].every(({ replies }) => replies.includes('\r\n')),
  )
  expect([writer.replies, reader.replies.slice(0, 7)]).toEqual(['STORED\r\n', 'VALUE k'])
})

/** Three servers that are used as a cache, started without Node.js flags. */
import { type Place, TestCluster } from '../../test/support/cluster.ts'
import { runCli } from '../../test/support/run-cli.ts'
import { Raftcached } from '../systems/raftcached.ts'

const PLAIN: Place = { cip: '127.0.0.1', sip: '127.0.0.1', command: [], isPlain: true }

/** @param limitBytes The memory limit, at which all keys are evictable; 0 for neither. */
export async function withCluster<T>(
  limitBytes: number,
  use: (cluster: TestCluster, system: Raftcached) => Promise<T>,
): Promise<T> {
  const places = { balancer: PLAIN, servers: [PLAIN, PLAIN, PLAIN] }
  const cluster = await TestCluster.launch(
    places,
    '--memory-limit',
    limitBytes ? `${limitBytes}b` : '0',
  )
  const system = new Raftcached(cluster)
  try {
    await cluster.ready()
    const evict = limitBytes ? 'all' : 'none'
    await runCli('store', ['config', 'evict', evict, '--lbport', `${cluster.lbcport}`])
    return await use(cluster, system)
  } finally {
    await system.stop()
  }
}

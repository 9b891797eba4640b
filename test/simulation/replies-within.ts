/** A single attempt at a request in a simulated cluster. */
import type { ServerProcess } from './harness/clusters/processes.ts'
import type { SmallCluster } from './harness/clusters/small-cluster.ts'

/** Sends the requests on a new connection, lets `ms` pass, and returns what has arrived. */
export async function repliesWithin(
  ms: number,
  cluster: SmallCluster,
  server: ServerProcess,
  requests: string,
): Promise<string> {
  const connection = cluster.connect(server)
  connection.send(requests)
  await cluster.pass(ms)
  return connection.replies
}

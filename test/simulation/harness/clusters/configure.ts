/** Changes a setting at a shard's leader, and waits for the result. */
import type { SmallCluster } from './small-cluster.ts'

export async function configure(
  cluster: SmallCluster,
  request: string,
  shard = 0,
): Promise<string> {
  for (let tries = 0; tries < 100; tries++) {
    const reply = await cluster.ask(
      `${request}\r\n`,
      cluster.leaderOf(shard) ?? undefined,
      'end\r\n',
    )
    if (!reply.startsWith('waiting')) return reply.split('\r\n')[0] ?? ''
    await cluster.pass(20)
  }
  throw new Error(`${request} is still pending`)
}

/** A simulated cluster for scenario tests, with two shards of three servers each. */
import { shardOfKey } from '../../../../src/protocol/cluster/shard-map.ts'
import type { ServerProcess, Settings } from './processes.ts'
import { SmallCluster } from './small-cluster.ts'

export class TwoShards extends SmallCluster {
  constructor(settings: Partial<Settings> = {}, seed = 1) {
    super(() => {}, settings, seed, 2)
  }

  /** The servers of a shard, its leader first. */
  shard(index: number): ServerProcess[] {
    const own = this.servers.filter(({ shard }) => shard === index)
    const isLeader = ({ replica }: ServerProcess) => replica?.raft.role === 'leader'
    return [...own.filter(isLeader), ...own.filter((server) => !isLeader(server))]
  }

  /** Waits until each shard has a leader and three voters, and all servers know of both. */
  override async settle(): Promise<void> {
    const isSettled = () =>
      [0, 1].every((index) => {
        const { role, config } = this.shard(index)[0]?.replica?.raft ?? {}
        return role === 'leader' && config?.members.filter(({ voter }) => voter).length === 3
      })
    await this.world.runFor(30_000, isSettled)
    if (!isSettled()) throw new Error('no cluster of two shards within 30 s')
    await this.pass(3_000)
  }

  /** Cuts all links between the two sets of servers. */
  cut(some: readonly ServerProcess[], others: readonly ServerProcess[]): void {
    for (const { host: a } of some) {
      for (const { host: b } of others) {
        this.network.cuts.add(`${a.name}>${b.name}`).add(`${b.name}>${a.name}`)
      }
    }
  }
}

/** Returns a key that hashes to `shard`. */
export function keyOf(shard: number, name: string): string {
  let key = name
  while (shardOfKey(key, 2) !== shard) key += '+'
  return key
}

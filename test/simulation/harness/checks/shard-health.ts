/** Samples whether the shard that owns a key could answer, so that a client's error can be judged. */

import { ownsHash } from '../../../../src/protocol/cluster/shard-map.ts'
import { quorumSize } from '../../../../src/protocol/cluster/status.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import { voterIds } from '../../../../src/server/raft/config.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import type { SmallCluster } from '../clusters/small-cluster.ts'

const SAMPLE_MS = 10

/** Memory and disks are unlimited in these runs, so every shard has room. */
export class ShardHealth {
  readonly #cluster: SmallCluster
  /** By key, the last time at which its shard was not healthy. */
  readonly #unhealthyMs = new Map<string, number>()

  constructor(cluster: SmallCluster, keys: readonly string[]) {
    this.#cluster = cluster
    for (const key of keys) this.#unhealthyMs.set(key, cluster.world.nowMs)
    this.#sample()
  }

  /** Whether the key's shard has had a healthy quorum from `startMs` until now. */
  isHealthySince(key: string, startMs: number): boolean {
    return this.#isHealthy(key) && (this.#unhealthyMs.get(key) ?? startMs) < startMs - SAMPLE_MS
  }

  /** Records a fault that leaves no state to sample. */
  disturb(): void {
    for (const key of this.#unhealthyMs.keys()) {
      this.#unhealthyMs.set(key, this.#cluster.world.nowMs)
    }
  }

  #sample(): void {
    const { world } = this.#cluster
    for (const key of this.#unhealthyMs.keys()) {
      if (!this.#isHealthy(key)) this.#unhealthyMs.set(key, world.nowMs)
    }
    world.after(SAMPLE_MS, () => this.#sample())
  }

  #isHealthy(key: string): boolean {
    const { network, servers } = this.#cluster
    const { lossRatio, spikeRatio } = network.weather
    if (network.cuts.size > 0 || lossRatio > 0 || spikeRatio > 0) return false
    const hash = hashOf(key)
    return servers.some((server) => {
      const { replica } = server
      if (replica?.raft.role !== 'leader' || !isSound(server)) return false
      const state = replica.machine.config.shard
      return (!state || ownsHash(state, hash)) && this.#hasQuorum(server)
    })
  }

  #hasQuorum({ id: leaderId, replica }: ServerProcess): boolean {
    const voters = replica ? voterIds(replica.raft.config) : []
    const following = this.#cluster.servers.filter((server) => {
      const isFollowing = server.replica?.raft.leaderId === leaderId
      return isFollowing && isSound(server) && voters.includes(server.id ?? '')
    })
    return following.length >= quorumSize(voters.length)
  }
}

function isSound({ host, server }: ServerProcess): boolean {
  const isRunning = server !== null && !server.isStopped && !host.isPaused
  return isRunning && host.syncDelayMs === host.usualSyncDelayMs
}

/** Operator requests that change a cluster's shards. */

/** Each method returns null, or why it failed. */
export interface ShardControl {
  /** Redistributes all keys over `count` shards. */
  reshard(count: number): Promise<string | null>
  /** Moves the server with this HTTP address (`host:port`) to a shard, and replicates its keys. */
  addMember(socketAddress: string, shard: number): Promise<string | null>
}

/** Changes of how a cluster is divided, as whoever takes such requests asks for them. */
export interface ShardControl {
  /**
   * Divides all keys anew, into so many shards.
   * @returns null once that is done; otherwise why it is not.
   */
  reshard(count: number): Promise<string | null>
  /**
   * Lets a node become a member of a shard, with all keys of it.
   * @param socketAddress `host:port`, where the node answers HTTP.
   * @returns null once that is done; otherwise why it is not.
   */
  addMember(socketAddress: string, shard: number): Promise<string | null>
}

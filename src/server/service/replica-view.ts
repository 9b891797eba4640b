/** The `OverlapView` of one replica, for as long as its items and its hash ranges stay the same. */
import { type HashRange, isIn } from '../../protocol/cluster/hash-ranges.ts'
import { plannedRanges } from '../../protocol/cluster/layout.ts'
import { acceptsHash } from '../../protocol/cluster/shard-map.ts'
import { hashOfCommand } from '../../protocol/commands/command-shard.ts'
import { commandsIn } from '../../protocol/commands/commands.ts'
import { isOnceAt, readOnce, shardOfSession } from '../../protocol/commands/session-lines.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import type { Config } from '../raft/types.ts'
import type { Items, OverlapView } from '../read/read-view.ts'
import type { Replica } from '../replica/replica.ts'
import type { ShardRouter } from '../shards/shards.ts'

interface Owner {
  readonly replica: Replica | null
  readonly shards: ShardRouter | null
}

export class ReplicaView implements OverlapView {
  /** Without sessions, a forwarded write cannot be recognized in the log. */
  readonly isUsable: boolean
  readonly #owner: Owner
  readonly #replica: Replica
  readonly #shards: ShardRouter | null
  readonly #machine: StateMachine
  /** The newest configuration, which may not be committed yet. */
  readonly #config: Config
  readonly #appliedConfig: Config
  readonly #epoch: number
  /** The ranges that the resharding plan assigns to this shard; null without a plan. */
  readonly #planned: readonly HashRange[] | null

  constructor(owner: Owner, replica: Replica) {
    const { machine, raft } = replica
    const { shard } = raft.config
    const plan = shard?.moves?.plan
    this.#owner = owner
    this.#replica = replica
    this.#shards = owner.shards
    this.#machine = machine
    this.#config = raft.config
    this.#appliedConfig = machine.config
    this.#epoch = owner.shards?.writes.ownEpoch ?? 0
    this.#planned = shard && plan ? (plannedRanges(plan)[shard.index] ?? []) : null
    this.isUsable = (shard === undefined) === (owner.shards === null)
  }

  /** If not, it still serves the reads that use it, but new ones need another. */
  get isUpToDate(): boolean {
    const { machine, raft } = this.#replica
    return (
      this.#hasItems &&
      raft.config === this.#config &&
      machine.config === this.#appliedConfig &&
      this.#owner.shards === this.#shards &&
      (this.#shards?.writes.ownEpoch ?? 0) === this.#epoch
    )
  }

  get #hasItems(): boolean {
    const replica = this.#replica
    const isSame = this.#owner.replica === replica && replica.machine === this.#machine
    return isSame && !replica.isLoadingSnapshot
  }

  get hasInvalidated(): boolean {
    const volatile = this.#replica.volatileCache?.machine
    return this.#machine.hasInvalidated || volatile?.hasInvalidated === true
  }

  admits(key: string): boolean {
    if (!this.#replica.policy.mayPinKey(key)) return false
    return this.#shards === null || this.#stays(hashOf(key))
  }

  admitsWrite(commands: Buffer, count: number): boolean {
    if (this.#shards === null) return true
    if (count > 1) return commandsIn(commands).every((set) => this.#stays(hashOfCommand(set)))
    if (!isOnceAt(commands, 0)) return this.#stays(hashOfCommand(commands))
    const { session, end } = readOnce(commands, 0)
    const isOwnSession = shardOfSession(session) === this.#shards.position.index
    return isOwnSession && this.#stays(hashOfCommand(commands.subarray(end)))
  }

  #stays(hash: number | null): boolean {
    if (hash === null || this.#shards?.writes.shardOf(hash) !== this.#shards?.position.index) {
      return false
    }
    return this.#owns(hash) && (this.#planned?.some((range) => isIn(range, hash)) ?? true)
  }

  #owns(hash: number): boolean {
    const { shard } = this.#machine.config
    return shard === undefined || acceptsHash(shard, hash, this.#epoch)
  }

  itemsFor(key: string): Items | null {
    if (!this.#hasItems || this.#replica.stranded.hides(key)) return null
    const cache = this.#replica.volatileCache
    const volatile = cache?.machineFor(key) ?? cache?.transit.machineFor(key)
    if (volatile) return volatile
    const isSharded = this.#machine.config.shard !== undefined
    return !isSharded || this.#owns(hashOf(key)) ? this.#machine : null
  }

  failureOf(): null {
    return null
  }
}

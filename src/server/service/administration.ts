/** Runs administrative commands, and holds the settings that they change until the process exits. */
import type { Logger } from '../../io/logger.ts'
import type { Layout } from '../../protocol/cluster/shard-state.ts'
import { whyNotLeader } from '../peers/refusals.ts'
import { readerOf } from '../read/reads.ts'
import { type ReshardResult, reshard } from '../shards/migration/reshard.ts'
import { type AdminRequest, type AdminTarget, runAdminCommand } from './admin-commands.ts'
import type { ClientGateway } from './client-gateway.ts'

export interface AdministrationOptions {
  readonly gateway: ClientGateway
  readonly logger: Logger
  readonly memoryLimitBytes: number
  /** Absent if clients may not shut down the process. */
  readonly onShutdown: (() => void) | undefined
  /** Whether a client waits for the outcome of a write. */
  readonly isAnyWriting: () => boolean
  readonly clusterId: () => string | null
  readonly hasBalancer: () => boolean
}

export class Administration implements AdminTarget {
  readonly gateway: ClientGateway
  /** The configured limit, or a client's override. */
  memoryLimitBytes: number
  /** Only `stats settings` shows this level; it does not change what is logged. */
  verbosity = 0
  /** null if clients may not shut down the process. */
  readonly shutDown: (() => void) | null
  readonly #options: AdministrationOptions

  constructor(options: AdministrationOptions) {
    const { logger, onShutdown } = options
    this.#options = options
    this.gateway = options.gateway
    this.memoryLimitBytes = options.memoryLimitBytes
    this.shutDown = onShutdown
      ? () => {
          logger.info({}, 'a client asked this server to shut down')
          onShutdown()
        }
      : null
  }

  /** @returns the reply. */
  run(request: AdminRequest): string {
    return runAdminCommand(request, this)
  }

  /** Calls back once it is certain that no later leader exists, or with the reason for doubt. */
  confirmTerm(done: (failure: string | null) => void): void {
    const { replica } = this.gateway
    if (!replica) return done(this.gateway.whyNoReplica)
    const { raft } = replica
    const { term } = raft
    const whyLate = () => (raft.term === term ? null : whyNotLeader(raft.leaderId))
    replica.barrier(readerOf((failure) => done(failure ?? whyLate())))
  }

  /** @returns false while a write from before the pause may still be acknowledged. */
  pauseWrites(forMs: number): boolean {
    this.gateway.writePause.set(forMs)
    return !this.#options.isAnyWriting()
  }

  setMemoryLimit(bytes: number): void {
    this.#options.logger.info({}, `a client set the memory limit to ${bytes} bytes`)
    this.memoryLimitBytes = bytes
    const { replica } = this.gateway
    if (replica) replica.proposer.memoryLimitBytes = bytes
  }

  /** Starts, changes or stops resharding; see shards/migration/reshard.ts. */
  reshard(wanted: number | Layout | null, submitted = 0): ReshardResult {
    const { replica, shards } = this.gateway
    if (!replica) return { isDone: false, why: this.gateway.whyNoReplica }
    const situation = {
      replica,
      group: this.#options.clusterId() ?? '',
      liveCount: this.runningCount,
      hasBalancer: this.#options.hasBalancer(),
      shards: shards?.gossip.views ?? [],
      memoryOf: (shard: number) => shards?.gossip.memoryOf(shard) ?? { isRecent: true },
      cancellation: shards?.cancellation,
    }
    return reshard(situation, wanted, submitted)
  }

  get runningCount(): number {
    const { replica, shards } = this.gateway
    return (replica?.members.runningCount ?? 0) + (shards?.gossip.liveCount ?? 0)
  }
}

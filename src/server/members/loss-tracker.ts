/** Decides which removals are losses, and keeps the configuration's list (losses.ts) current. */
import type { LogEntry } from '../log/record.ts'
import { memberOf } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config, ServerId } from '../raft/types.ts'
import { type Census, fullSizeOf, withLoss, withoutResolvedLosses } from './losses.ts'
import type { MembershipDecision } from './membership.ts'
import type { StoppedMembers } from './stopped-members.ts'

export interface LossTrackerOptions {
  readonly raft: Raft<LogEntry>
  readonly census: () => Census
  readonly stopped: StoppedMembers
}

export class LossTracker {
  readonly #options: LossTrackerOptions
  /** The cluster's full size when each member last responded to this leader. */
  readonly #lastSeen = new Map<ServerId, { contactMs: number; clusterSize: number }>()

  constructor(options: LossTrackerOptions) {
    this.#options = options
  }

  /** On the leader: adds the changes to the list of lost servers to a membership decision. */
  amend(decision: MembershipDecision): MembershipDecision {
    const { config } = this.#options.raft
    const census = this.#options.census()
    this.#observe(fullSizeOf(config, census))
    if (decision.change) {
      return { ...decision, change: this.#amendChange(decision.change, decision.dead, census) }
    }
    const resolved = withoutResolvedLosses(config, census)
    if (resolved === config || decision.transferLeadership) return decision
    return { ...decision, change: resolved, why: 'a lost server is no longer reported' }
  }

  #amendChange(change: Config, dead: MembershipDecision['dead'], census: Census): Config {
    const seen = dead && this.#lastSeen.get(dead.id)
    if (!seen || this.#options.stopped.has(dead.id)) return withoutResolvedLosses(change, census)
    return withLoss(change, dead, seen.clusterSize, census)
  }

  #observe(clusterSize: number): void {
    const { raft } = this.#options
    for (const { id } of raft.config.members) {
      const contactMs = raft.progressOf(id)?.contactMs
      if (contactMs === undefined || contactMs === this.#lastSeen.get(id)?.contactMs) continue
      this.#lastSeen.set(id, { contactMs, clusterSize })
    }
    for (const id of this.#lastSeen.keys())
      if (!memberOf(raft.config, id)) this.#lastSeen.delete(id)
  }
}

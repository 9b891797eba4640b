/**
 * Knows which members have announced a graceful stop, and have not started again.
 *
 * An announcement names the sender's incarnation, so it holds however long the stop takes, and ends
 * with the next start. A token cluster also records its stopped learners in the configuration,
 * because a later leader may have joined or restarted since the announcement.
 */
import type { LogEntry } from '../log/record.ts'
import { memberOf } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config, ServerId } from '../raft/types.ts'
import type { MembershipDecision } from './membership.ts'

export interface StoppedMembersOptions {
  readonly raft: Pick<Raft<LogEntry>, 'config'>
  /** A server's latest incarnation ID; null if it is unknown. */
  readonly lifeOf: (id: ServerId) => string | null
}

export class StoppedMembers {
  readonly #options: StoppedMembersOptions
  readonly #announced = new Map<ServerId, string>()

  constructor(options: StoppedMembersOptions) {
    this.#options = options
  }

  /** Called on every member, because any member may be the next leader. */
  add(id: ServerId, life: string): void {
    this.#announced.set(id, life)
    for (const known of this.#announced.keys()) {
      if (!memberOf(this.#options.raft.config, known)) this.#announced.delete(known)
    }
  }

  has(id: ServerId): boolean {
    return this.#stoppedLifeOf(id) !== undefined
  }

  /** On the leader of a token cluster: adds the changes of the record to a membership decision. */
  amend(decision: MembershipDecision): MembershipDecision {
    const { config } = this.#options.raft
    if (decision.transferLeadership) return decision
    const change = this.#withRecord(decision.change ?? config)
    if (decision.change) return { ...decision, change }
    if (JSON.stringify(change.stopped) === JSON.stringify(config.stopped)) return decision
    return {
      ...decision,
      change,
      why: 'a learner has stopped or started',
      plainWhy: 'a standby has stopped or started',
    }
  }

  #withRecord({ stopped: _outdated, ...config }: Config): Config {
    const stopped = config.members.flatMap(({ id, voter }) => {
      const life = this.#stoppedLifeOf(id)
      return voter || life === undefined ? [] : [{ id, life }]
    })
    return stopped.length === 0 ? config : { ...config, stopped }
  }

  #stoppedLifeOf(id: ServerId): string | undefined {
    const { raft, lifeOf } = this.#options
    const announced = this.#announced.get(id)
    const recorded = raft.config.stopped?.find((learner) => learner.id === id)?.life
    const latest = lifeOf(id) ?? announced ?? recorded
    return latest === announced || latest === recorded ? latest : undefined
  }
}

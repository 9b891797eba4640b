/** Logs a member's changes of leader, and the settings of its cluster that are in force. */
import { describeLists, NO_EVICTION } from '../../protocol/cluster/eviction-settings.ts'
import { describeOverridden } from '../../protocol/cluster/start-options.ts'
import { LEADS } from '../../protocol/words.ts'
import type { ServerOptions } from '../options.ts'
import { memberOf } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'
import type { Replica } from '../replica/replica.ts'
import type { MemberState } from './member-state.ts'

export class StateLogger {
  readonly #options: ServerOptions
  readonly #state: MemberState
  #lastState = ''
  #hasComparedOptions = false

  constructor(options: ServerOptions, state: MemberState) {
    this.#options = options
    this.#state = state
  }

  /** Logs only if the leader has changed. */
  logLeader({ role, term, leaderId }: Pick<Replica['raft'], 'role' | 'term' | 'leaderId'>): void {
    const following = leaderId === null ? 'has no leader' : `follows ${leaderId}`
    const state = role === 'leader' ? LEADS : following
    if (state === this.#lastState) return
    this.#lastState = state
    const shard = this.#state.shards ? { shard: this.#state.shards.position.index } : {}
    this.#options.logger.info({ term, role, leader: leaderId, ...shard }, state)
  }

  /** Warns of options that the cluster's settings override, once this server knows those. */
  warnOfOverrides({ raft, machine: { config } }: Replica): void {
    const { startOptions, logger } = this.#options
    if (!startOptions || this.#hasComparedOptions || raft.leaderId === null) return
    if (!memberOf(config, this.#state.id) || config.shard?.index) return
    this.#hasComparedOptions = true
    for (const text of describeOverridden(config, startOptions)) logger.warn({}, text)
  }

  /** These settings persist, so the flags of a start do not show them. */
  logSettings({ eviction = NO_EVICTION, cacheMode, whenFull }: Config): void {
    const exception = this.#state.replica?.state.persistsSessions
      ? ' except for possible sessions'
      : ''
    const volatile = this.#state.replica?.volatileCache ? `, volatile cache on${exception}` : ''
    const settings = `${describeLists(eviction)}, cache mode ${cacheMode ?? 'off'}${volatile}, when-full ${whenFull ?? 'refuse'}`
    this.#options.logger.info({}, `eviction settings in force: ${settings}`)
  }
}

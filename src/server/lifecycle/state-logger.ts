/** Logs a member's changes of leader, and the settings of its cluster that are in force. */
import {
  coversPrefix,
  describeList,
  type EvictionLists,
  keptEntriesOf,
  NO_EVICTION,
} from '../../protocol/cluster/eviction-settings.ts'
import { describeOverridden } from '../../protocol/cluster/start-options.ts'
import { hasDisposableCache } from '../keystore/emptying.ts'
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
    const following =
      leaderId === null
        ? 'waiting for a majority of the servers'
        : `connected to the cluster, which server ${leaderId} leads`
    const leading = this.#options.standalone ? 'running as a single server' : 'this server leads'
    const state = role === 'leader' ? leading : following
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
  logSettings(config: Config): void {
    const { eviction = NO_EVICTION, cacheMode, whenFull } = config
    const { replica } = this.#state
    const lost = replica?.state.persistsSessions
      ? 'the cached keys except possible sessions'
      : 'the cached keys'
    const durable = hasDisposableCache(config) ? 'the cached keys if it is an outage' : 'nothing'
    const effects = [
      `kept keys: ${describeKept(eviction)}`,
      `a restart removes ${replica?.volatileCache ? lost : durable}`,
      `a flush removes ${cacheMode === 'on' || replica?.volatileCache ? 'the cached keys' : 'all keys'}`,
      `if kept keys fill the memory, ${whenFull === 'evict' ? 'the least used are evicted' : 'writes fail'}`,
    ]
    this.#options.logger.info({}, effects.join('; '))
  }
}

function describeKept(lists: EvictionLists): string {
  const { evict, exceptSuffix = [] } = lists
  const keep = keptEntriesOf(lists)
  const except = [...(lists.except ?? []), ...exceptSuffix.map((word) => `*${word}`)]
  if (evict.length === 0) return 'all'
  const named = `${describeList(keep)}${except.length > 0 ? ` (except ${describeList(except)})` : ''}`
  if (coversPrefix(evict, '')) return named
  return `all but ${describeList(evict)}${keep.length > 0 ? `, and also ${named}` : ''}`
}

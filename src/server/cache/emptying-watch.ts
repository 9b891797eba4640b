/** Logs each automatic flush that this server applies, and as the leader proposes the steps of a long one. */
import type { Logger } from '../../io/logger.ts'
import { EMPTY_STEP } from '../../protocol/commands/empty-lines.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { describeEmptying, type Emptying } from '../keystore/emptying.ts'
import type { LogEntry } from '../log/record.ts'
import type { GroupClocks } from '../members/group-clocks.ts'
import { memberOf } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'

/** A step examines about a thousand items. */
const STEPS_AT_ONCE = 8
const STEPS = Buffer.concat(Array.from({ length: STEPS_AT_ONCE }, () => EMPTY_STEP))

export interface EmptyingWatchOptions {
  readonly logger: Logger
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly clocks: GroupClocks
  readonly propose: (lines: Buffer, count: number) => boolean
}

export class EmptyingWatch {
  readonly #options: EmptyingWatchOptions
  #logged: readonly Emptying[] | undefined
  /** The entry with the last steps that this server has proposed. */
  #stepsIndex = 0

  constructor(options: EmptyingWatchOptions) {
    this.#options = options
    this.#logged = options.state.machine.cache.emptied
  }

  /** Call it in each turn, after applying entries. */
  runDue(): void {
    const { raft, state, propose } = this.#options
    const { cache, appliedIndex } = state.machine
    if (cache.emptied !== this.#logged) this.#logNew(cache.emptied ?? [])
    this.#logged = cache.emptied
    if (raft.role !== 'leader') this.#stepsIndex = 0
    else if (cache.emptiesFrom !== undefined && appliedIndex >= this.#stepsIndex) {
      if (propose(STEPS, STEPS_AT_ONCE)) this.#stepsIndex = raft.log.lastIndex
    }
  }

  /** The message has the time, because a member that catches up applies a flush late. */
  #logNew(records: readonly Emptying[]): void {
    const { logger, raft, clocks } = this.#options
    for (const { cause, server, atMs } of records) {
      if (this.#logged?.some((old) => old.server === server && old.atMs === atMs)) continue
      const host = memberOf(raft.config, server)?.sip
      const who =
        server === raft.id ? 'this server' : `server ${server}${host ? ` at ${host}` : ''}`
      const time = new Date(clocks.unixMs - (raft.logTimeMs - atMs)).toISOString()
      logger.warn({ cause }, `emptied the cache at ${time}, ${describeEmptying(cause, who)}`)
    }
  }
}

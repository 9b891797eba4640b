/**
 * Keeps a member whose data directory may be a copy out of its cluster until the peers confirm it,
 * and decides with which vote and log its replica starts.
 */
import { ConfirmedMoves } from '../discovery/relocation/confirmed-moves.ts'
import type { Confirmed, Presence } from '../discovery/relocation/presence.ts'
import type { CloneChecks } from '../discovery/token/clone-checks.ts'
import { renew } from '../identify.ts'
import { writeFingerprint } from '../log/fingerprint.ts'
import { GROUP } from '../log/group-directory.ts'
import type { ServerOptions } from '../options.ts'
import type { Duplicates } from '../peers/duplicates.ts'
import type { Peers } from '../peers/peers.ts'
import { furthest, isUpToDate, NO_ENTRY } from '../raft/term-runs.ts'
import type { EntryId } from '../raft/types.ts'
import type { InitialState } from '../replica/open.ts'
import type { Replica } from '../replica/replica.ts'
import { assertStandalone } from '../standalone.ts'
import type { MemberState } from './member-state.ts'

export interface ArrivalCheckParts {
  readonly state: MemberState
  readonly peers: Peers
  readonly presence: Presence
  readonly duplicates: Duplicates
  readonly clones: CloneChecks | undefined
}

export class ArrivalCheck {
  readonly #options: ServerOptions
  readonly #parts: ArrivalCheckParts
  /** null until this server belongs to a cluster. */
  #confirmedMoves: ConfirmedMoves | null = null
  /** The peers' confirmation of a relocated directory, until it is persisted. */
  #confirmed: Confirmed | null = null

  constructor(options: ServerOptions, parts: ArrivalCheckParts) {
    this.#options = options
    this.#parts = parts
  }

  /** Call it before the replica opens. */
  async begin(cluster: string): Promise<void> {
    const { state, peers, duplicates } = this.#parts
    const { io, directory } = this.#options
    this.#confirmedMoves = await ConfirmedMoves.open(io, directory, cluster, duplicates)
    // Stay out of the cluster until it is certain that no other process has this server ID.
    if (state.arrival.why !== null) peers.quarantine(cluster, GROUP)
  }

  /** If the data may be a copy, waits until peers confirm this process as the real server. */
  async confirm(
    { hardState, raftLog }: InitialState,
    machine: Replica['machine'],
  ): Promise<InitialState> {
    const { state, presence, clones } = this.#parts
    const { why, settlement } = state.arrival
    const { base = NO_ENTRY, termRuns, lastIndex, configs } = raftLog
    const last = { term: termRuns.at(-1)?.term ?? base.term, index: lastIndex }
    const withRepairTarget = (repairTarget: EntryId) => {
      return { ...raftLog, repairTarget: furthest(raftLog.repairTarget ?? NO_ENTRY, repairTarget) }
    }
    if (this.#options.standalone) {
      const needsRepair = !isUpToDate(last, withRepairTarget(settlement.repairTarget).repairTarget)
      assertStandalone(this.#options.directory, state.id, configs.at(-1)?.config, needsRepair)
    }
    if (why === null) return { hardState, raftLog: withRepairTarget(settlement.repairTarget) }
    if (state.isStopped) return { hardState, raftLog } // nothing would end the wait
    const members = configs.at(-1)?.config.members ?? []
    if (members.length === 0 && !clones) {
      const { serverId } = await renew(this.#options)
      throw new Error(
        `${this.#options.directory} has no cluster data yet, and ${why}: start it again to join as a new server, ${serverId}`,
      )
    }
    const position = { term: Math.max(hardState.term, last.term), last, members }
    state.isLoading = false
    clones?.start(position, machine)
    this.#confirmed = await presence.confirm(why, position, settlement.settledMs)
    clones?.stop()
    if (!this.#confirmed) return { hardState, raftLog } // the server is stopping
    // The original may have voted in that term. A vote for itself prevents a second vote.
    const { term, repairTarget } = this.#confirmed
    return { hardState: { term, vote: state.id }, raftLog: withRepairTarget(repairTarget) }
  }

  /** Persists the confirmation, if one was needed. Call it once the replica is open. */
  async settle(): Promise<void> {
    const { state, presence } = this.#parts
    const { io, logger, directory } = this.#options
    if (this.#confirmed) {
      await writeFingerprint(io, directory, this.#confirmed)
      logger.info({ directory }, 'the other servers have confirmed the move of the data directory')
      state.arrival = { why: null, settlement: this.#confirmed }
      this.#confirmed = null
    }
    presence.settledMs = state.arrival.settlement.settledMs
  }

  /** Persists the moves of other servers that this server has confirmed. */
  async saveConfirmedMoves(): Promise<void> {
    await this.#confirmedMoves?.save()
  }
}

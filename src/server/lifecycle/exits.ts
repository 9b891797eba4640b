/** Ends a member that must not go on: it was removed, it is a copy, or its history differs. */
import type { CloneChecks } from '../discovery/token/clone-checks.ts'
import type { TokenLink } from '../discovery/token/token-link.ts'
import { markRemoved } from '../log/directory-marks.ts'
import { markSuperseded } from '../log/fingerprint.ts'
import type { HistoryError } from '../peers/history-checks.ts'
import type { Peers } from '../peers/peers.ts'
import { configProtocol } from '../raft/config.ts'
import type { AddressBook } from './address-book.ts'
import type { MemberOptions } from './member-options.ts'
import type { MemberState } from './member-state.ts'

/** A duplicate process exits after this time, even if it could not record that on disk. */
const DOUBT_MS = 1_000

export interface ExitsParts {
  readonly state: MemberState
  readonly peers: Peers
  readonly addressBook: AddressBook
  readonly tokenLink: TokenLink | undefined
  readonly clones: CloneChecks | undefined
}

export class Exits {
  readonly #options: MemberOptions
  readonly #parts: ExitsParts
  #isCopy = false

  constructor(options: MemberOptions, parts: ExitsParts) {
    this.#options = options
    this.#parts = parts
  }

  get isHalted(): boolean {
    return this.#isCopy || this.#parts.state.guard?.isHalted === true
  }

  /** From now on, the server answers no client and no peer. */
  halt(): void {
    const { peers, tokenLink } = this.#parts
    this.#options.gateway.isHolding = true
    tokenLink?.stop()
    peers.halt()
  }

  /** A token member first marks its directory as removed. */
  asRemoved(): void {
    const { addressBook, tokenLink } = this.#parts
    const { io, directory, onLeave } = this.#options
    if (!tokenLink) return onLeave()
    tokenLink.stop()
    addressBook.stopAnnouncing()
    markRemoved(io.disk, directory).then(onLeave, onLeave)
  }

  asDiffering(error: HistoryError): void {
    const { state, peers } = this.#parts
    if (!state.guard || !state.replica) return this.#options.onFailure(error)
    // A leader that is older than the recorded protocol is an image from before an upgrade.
    const protocol = peers.protocolOf(error.leaderId) ?? 0
    if (protocol >= configProtocol(state.replica.raft.config)) state.guard.supersede(error.why)
  }

  /**
   * Exits because another process has this server ID. First marks the directory as a possible copy,
   * because the peer that reported the duplicate may have forgotten it by the next start.
   * A token member then starts over within its process.
   */
  asCopy(why: string): void {
    const { state, clones } = this.#parts
    if (this.#isCopy) return
    this.#isCopy = true
    const { io, directory, onFailure } = this.#options
    const end = () => {
      late.cancel()
      onFailure(new Error(why))
    }
    const late = io.timers.after(DOUBT_MS, end)
    if (state.arrival.why !== null) return end()
    const startOver = (): void => {
      late.cancel()
      this.#options.onDisplaced()
    }
    if (clones) this.#options.gateway.isHolding = true
    void markSuperseded(io, directory, state.arrival.settlement).then(clones ? startOver : end, end)
  }
}

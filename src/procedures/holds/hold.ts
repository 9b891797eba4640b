/** Keeps the old server from acknowledging writes during the last pass. */

/** The old server stops within this time. A member first leaves its cluster. */
export const STOP_MS = 60_000

/** A hold ends by itself, no sooner than the given time after its call. */
export interface ClientHold {
  /** Whether a kill of this command ends the hold although the switch may go on. */
  readonly isFragile?: boolean
  /** @returns null if the clients can be held. */
  whyImpossible(): Promise<string | null>
  /**
   * From its success on, the copy can see every write that was or will be acknowledged.
   * @returns why it has failed this time; null on success.
   */
  begin(forMs: number): Promise<string | null>
  /** Lets the hold last until the server has stopped. @returns false if it has ended already. */
  extend(): Promise<boolean>
  release(): Promise<void>
}

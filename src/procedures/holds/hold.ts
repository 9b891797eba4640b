/** Keeps the old server from acknowledging writes during the last pass. */

/** systemd kills memcached within this time, even on a busy machine. */
export const MEMCACHED_STOP_MS = 2_000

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
  /** Lets the hold last until the server has stopped. @returns the new time limit. */
  extend(): Promise<number>
  release(): Promise<void>
}

/**
 * The states of an overlapping restart, and the file that records them. Pure.
 *
 * systemd watches only a stand-in for the server, so `PREDECESSOR_FILE` names the server, for the unit and
 * for the next process. The first line is the process ID. The server appends each state that it enters.
 *
 *     state      the server                            the next state follows
 *     running    has a stand-in                        SIGURG and SIGINT from the unit
 *     preload    serves on without its stand-in, and   SIGTERM from the new process or from the unit,
 *     or relay   touches the file                      the removal of the file, the cancellation of the
 *                                                      restart, or a timeout
 *     released   has closed its ports, and has         its exit, after which the new process writes the
 *                unlocked the data directory           file anew
 *
 * In every state, the unit ends the named process unless a restart goes on, and a new process ends it too.
 * See docs/internals/design/restarts.md.
 */

/** `preload` offers the new process a current snapshot. With `relay`, other members serve during the load. */
export type OverlapState = 'running' | 'preload' | 'relay' | 'released'

export interface OverlapRecord {
  readonly pid: number
  readonly state: OverlapState
}

export const TOUCH_MS = 200

export function encodeRunning(pid: number): string {
  return `${pid}\n${encodeState('running')}`
}

export function encodeState(state: OverlapState): string {
  return `${state}\n`
}

/** @returns null if the text names no process. */
export function decodeOverlap(text: string): OverlapRecord | null {
  const [first, ...words] = text.trim().split('\n')
  const pid = Number(first)
  const state = words.at(-1) as OverlapState
  return Number.isInteger(pid) && pid > 1 ? { pid, state } : null
}

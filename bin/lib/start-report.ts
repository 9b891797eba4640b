/** How the background process of `serve -d` tells its waiting parent the result of its startup. */
import fs from 'node:fs'

/** Set in the background process, which reports the result of its startup on `REPORT_FD`. */
export const BACKGROUND = 'RAFTCACHED_IN_BACKGROUND'
export const REPORT_FD = 3

export function isInBackground(): boolean {
  return process.env[BACKGROUND] === '1'
}

export interface StartReport {
  readonly isStarted: boolean
  readonly message: string
}

let hasReported = false

/** Only the first call has an effect, because another file may get the descriptor afterwards. */
export function reportStart(result: StartReport): void {
  if (hasReported || !isInBackground()) return
  hasReported = true
  try {
    fs.writeSync(REPORT_FD, JSON.stringify(result))
    fs.closeSync(REPORT_FD)
  } catch {
    // The parent was interrupted; the server continues.
  }
}

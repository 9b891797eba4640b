/**
 * The last pass of a copy, and the writes that it can miss; see docs/internals/design/procedures.md.
 *
 * No write that the old server acknowledges after a key's last inspection is copied. So its clients are
 * held from before that pass until it has stopped.
 */
import { pauseText } from '../admin/format.ts'
import { sleep } from '../io/io.ts'
import type { HostFiles } from '../io/service-host.ts'
import { type ClientHold, STOP_MS } from './holds/hold.ts'
import { updateJournal } from './journal.ts'
import type { ProcedureRun } from './run.ts'
import type { TimedPass, Transfer } from './transfer.ts'

/** A longer hold would make Django and Rails log out whoever is browsing. */
const HOLD_MS = 500
/** Clients are held only for a pass that has just taken no longer than this. */
const PASS_MS_MAX = 400
/** A listing that takes longer is replaced by an inspection of the known keys, which misses new keys. */
const LISTING_MS_MAX = 250
const ATTEMPTS_MAX = 3
/** After a hold in vain, a client needs this long to repeat a dropped SYN. */
const RETRY_MS = 2_000
/** A cautious estimate, for the plan. */
const INSPECTION_MS_PER_KEY = 0.005
const TOO_SLOW = `clients are held for at most ${pauseText(HOLD_MS)}, and the last pass takes longer`
const TOO_BUSY = 'the old server is too busy to finish its requests in time'

/** The clients of the server that a switch stops. */
export interface OldClients {
  readonly hold: ClientHold
  /** Whether the operator has agreed to a switch that can lose writes. */
  readonly isLossAccepted?: boolean
  /** The same for new keys alone. */
  readonly isLoginLossAccepted?: boolean
}

/** In Unix milliseconds. */
export interface LastPass {
  /** Absent if the clients are not held. */
  readonly heldMs?: number
  /** A write from this time on is lost, unless the old server has stopped by then. */
  readonly lossFromMs: number
  /** Present if the last pass has listed no keys. A key that is newer may be lost. */
  readonly unlistedFromMs?: number | undefined
}

export interface LossForecast {
  /** What to tell the operator; null if the switch loses nothing. */
  readonly text: string | null
  /** Whether deletes and overwrites can be lost, and not only new keys. */
  readonly isOfAllWrites: boolean
  readonly isOfNewKeys: boolean
}

/** Pure. @param whyUnheld From `ClientHold.whyImpossible`. */
export function forecastLoss(
  whyUnheld: string | null,
  listingMs: number,
  keyCount: number,
): LossForecast {
  const passMs = Math.min(listingMs, keyCount * INSPECTION_MS_PER_KEY)
  const why = whyUnheld ?? (passMs > PASS_MS_MAX ? TOO_SLOW : null)
  const lines = why === null ? [] : [describeLoss(why, passMs)]
  const isOfNewKeys = listingMs > LISTING_MS_MAX && passMs < listingMs
  if (isOfNewKeys) lines.push(describeLossOfNewKeys(listingMs))
  return { text: lines.join('\n') || null, isOfAllWrites: why !== null, isOfNewKeys }
}

/** The old server has to stop next. */
export async function makeLastPass(
  run: ProcedureRun,
  transfer: Transfer,
  { hold, isLossAccepted, isLoginLossAccepted }: OldClients,
): Promise<LastPass> {
  const { host, io, operator } = run
  const whyImpossible = await hold.whyImpossible()
  let why = whyImpossible ?? TOO_SLOW
  let passMs = 0
  let mayMissNewKeys = isLossAccepted || isLoginLossAccepted
  for (let attempt = 1; attempt <= ATTEMPTS_MAX && whyImpossible === null; attempt++) {
    if (attempt > 1) await sleep(io.timers, RETRY_MS)
    let rehearsal = await transfer.converge(mayMissNewKeys ? LISTING_MS_MAX / attempt : PASS_MS_MAX)
    if (rehearsal.scope === 'known' && !mayMissNewKeys) {
      // A busy moment may have slowed the listing.
      if (attempt === 1) continue
      operator.say(describeLossOfNewKeys(io.clock.wallMs() - transfer.listedMs))
      await operator.confirm('Switch nevertheless?')
      mayMissNewKeys = true
      rehearsal = await transfer.converge(LISTING_MS_MAX / attempt)
    }
    passMs = rehearsal.durationMs
    if (passMs > 2 * HOLD_MS) break
    if (passMs > PASS_MS_MAX) continue
    const held = await passUnderHold(run, transfer, hold, rehearsal)
    if (typeof held !== 'string') return held
    await hold.release()
    why = held
  }
  if (!isLossAccepted) {
    operator.say(describeLoss(why, passMs))
    await operator.confirm('Switch nevertheless?')
  }
  await recordLoss(host, { lossFromMs: io.clock.wallMs() })
  const { startMs } = await transfer.converge(0)
  const { listedMs } = transfer
  if (startMs - listedMs <= LISTING_MS_MAX) return { lossFromMs: listedMs }
  return { lossFromMs: startMs, unlistedFromMs: listedMs }
}

/**
 * Lets a later command report what a switch may lose, even if this command is killed.
 * @param stoppedMs Absent until the old server has stopped.
 */
export function recordLoss(
  host: HostFiles,
  { lossFromMs, unlistedFromMs }: Partial<LastPass>,
  stoppedMs?: number,
): Promise<void> {
  return updateJournal(host, { lossFromMs, unlistedFromMs, lossToMs: stoppedMs })
}

/** @returns why the clients were not held throughout, if they were not. */
async function passUnderHold(
  { host, io: { clock } }: ProcedureRun,
  transfer: Transfer,
  hold: ClientHold,
  { scope }: TimedPass,
): Promise<LastPass | string> {
  const unlistedFromMs = scope === 'known' ? transfer.listedMs : undefined
  const lossIfKilledMs = hold.isFragile ? clock.wallMs() : Number.MAX_SAFE_INTEGER
  await recordLoss(host, { lossFromMs: lossIfKilledMs, unlistedFromMs })
  const [heldMs, endMs] = [clock.wallMs(), clock.monotonicMs() + HOLD_MS]
  const why = await hold.begin(HOLD_MS)
  if (why !== null) return why
  await transfer.pass(scope)
  if (clock.monotonicMs() >= endMs) return TOO_SLOW
  const lossFromMs = clock.wallMs() + STOP_MS
  if (!(await hold.extend())) return TOO_BUSY
  return clock.monotonicMs() < endMs ? { heldMs, lossFromMs, unlistedFromMs } : TOO_SLOW
}

function describeLoss(why: string, passMs: number): string {
  return `The switch can lose the writes of ${lastPeriod(passMs)}, and so undo logouts, because ${why}.`
}

function describeLossOfNewKeys(listingMs: number): string {
  return `The old server takes long to list its keys, so the switch can lose the new keys of ${lastPeriod(listingMs)}, such as logins.`
}

function lastPeriod(ms: number): string {
  return ms > 1_000 ? `up to about the last ${Math.ceil(ms / 1_000)} s` : 'the last moment'
}

/** Runs `raftcached client lock`, which holds a lock for as long as a command runs. */

import { constants } from 'node:os'
import { explain } from '../../src/admin/explain.ts'
import type { Client, Lock } from '../../src/client/api.ts'
import { StoreError } from '../../src/client/errors.ts'
import { sleep } from '../../src/io/io.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { io } from '../lib/io.ts'
import { HAS_TERMINAL, terminateIfHungUp } from '../lib/signals.ts'
import { ignoringHangup, isHangupIgnored } from './job/hangup.ts'
import { Job } from './job/job.ts'
import { SignalPropagator } from './job/signal-propagator.ts'
import { EXIT } from './outcome.ts'

export interface LockFlags {
  readonly expires: number
  readonly wait?: number
}

/** Shells use these exit statuses. */
const NOT_EXECUTABLE = 126
const NOT_FOUND = 127
const SIGNALED = 128
/** After a loss, a job gets this fraction of the lease to end, which is less than the lock has left. */
const GRACE_SHARE = 0.1
/** How long the processes that a stopped command leaves behind get to end, while the lock is held. */
const LEFTOVER_GRACE_MS = 5_000
/**
 * After a signal to the process group, such as Ctrl-C, Node may report the command's exit before
 * this program's own copy of the signal, because different threads receive the two.
 */
const SIGNAL_LAG_MS = 250
/** A process that outlasts SIGKILL by this long is reported. */
const KILL_MS = 1_000

export const LOCK_HELP = `
Waits for the lock, runs the command with the fencing token in $RAFTCACHED_LOCK_TOKEN, and
releases the lock. The exit status is the command's, or 1 if --wait ran out.

Signals are passed on. If the command is stopped by a signal, all processes that it started end
before the lock is released. If the lock is lost, they get SIGTERM, then SIGKILL after a tenth
of --expires, and the exit status is 4. A normal exit kills nothing. If only this program is
killed with SIGKILL, the command keeps running without the lock.

Examples:
  raftcached client lock migrate -- ./manage.py migrate
  raftcached client lock nightly --wait 0 -- sh -c 'exec ./report "$RAFTCACHED_LOCK_TOKEN"'`

/** @returns the exit status. */
export async function runLock(
  client: Client,
  name: string,
  command: readonly string[],
  { expires, wait }: LockFlags,
): Promise<number> {
  const ignoresHangup = isHangupIgnored()
  if (ignoresHangup) process.on('SIGHUP', ignore) // also while waiting and releasing
  if (HAS_TERMINAL) process.once('exit', terminateIfHungUp)
  const limit = wait === undefined ? {} : { timeoutMs: 1_000 * wait }
  const lock = await client.lock(name, { expiresInS: expires, ...limit }).catch((error) => {
    if (error instanceof StoreError && error.code === 'conflict') return warn(error.message)
    throw error
  })
  if (!lock) return EXIT.no
  const status = await runUnder(lock, command, 1_000 * GRACE_SHARE * expires, ignoresHangup)
  const wasLost = lock.signal.aborted
  const wasHeld = await lock.release().catch((error: Error) => {
    return warn(`lock ${name} could not be released, and will expire: ${explain(error)}`)
  })
  if (!wasLost && wasHeld === false) warn(`lock ${name} was lost while the command ran`)
  return wasLost || wasHeld === false ? EXIT.unknown : status
}

async function runUnder(
  lock: Lock,
  command: readonly string[],
  graceMs: number,
  ignoresHangup: boolean,
): Promise<number> {
  const [program] = command
  const signals = new SignalPropagator(ignoresHangup)
  let ending: Promise<void> | undefined
  const handleLoss = () => {
    warn(`${(lock.signal.reason as Error).message}; stopping ${program}`)
    if (signals.job) ending = endJob(signals.job, graceMs, lock)
  }
  lock.signal.addEventListener('abort', handleLoss)
  try {
    const variables = { RAFTCACHED_LOCK_TOKEN: String(lock.token) }
    const job = new Job(ignoresHangup ? ignoringHangup(command) : command, variables)
    signals.job = job
    const { code, signal } = await job.exited
    if (!signal && !signals.wasStopped && job.pids().length > 0)
      await sleep(io.timers, SIGNAL_LAG_MS)
    if (!ending && (signals.wasStopped || signal)) await endJob(job, LEFTOVER_GRACE_MS, lock)
    await ending
    return signal ? SIGNALED + constants.signals[signal] : (code ?? EXIT.unknown)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    warn(`cannot run ${program} (${code})`)
    return code === 'ENOENT' ? NOT_FOUND : NOT_EXECUTABLE
  } finally {
    lock.signal.removeEventListener('abort', handleLoss)
    signals.close()
  }
}

/** Ends all processes of the job. A process that cannot be killed keeps the lock held. */
async function endJob(job: Job, graceMs: number, lock: Lock): Promise<void> {
  job.terminate()
  await job.waitForAll(graceMs)
  let survivors = await job.waitForAll(KILL_MS, 'SIGKILL')
  if (survivors.length === 0) return
  const effect = lock.signal.aborted ? 'without the lock' : 'and the lock stays held'
  warn(`cannot kill process ${survivors.join(', ')}: it keeps running ${effect}; stop it as root`)
  while (survivors.length > 0 && !lock.signal.aborted) {
    survivors = await job.waitForAll(KILL_MS, 'SIGKILL')
  }
}

function ignore(): void {}

function warn(message: string): null {
  process.stderr.write(`raftcached client: ${printableMessage(message)}\n`)
  return null
}

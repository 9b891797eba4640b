/** Runs `client lock`, which holds a lock for as long as a command runs. */
import { type ChildProcess, spawn } from 'node:child_process'
import { constants } from 'node:os'
import type { Client, Lock } from '../../src/client/api.ts'
import { StoreError } from '../../src/client/errors.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { HAS_TERMINAL } from '../lib/signals.ts'
import { EXIT } from './outcome.ts'

export interface LockFlags {
  readonly expires: number
  readonly wait?: number
}

/** Shells use these exit statuses. */
const NOT_EXECUTABLE = 126
const NOT_FOUND = 127
const SIGNALED = 128
/** A command gets this fraction of the lease to end, which is less than the lock has left. */
const GRACE_SHARE = 0.1
/** These would end this program, and could leave the command running without the lock. */
const RELAYED = ['SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGHUP', 'SIGUSR2'] as const
/** A terminal sends these to the command too, and many programs skip their cleanup at a second. */
const FROM_KEYBOARD = ['SIGINT', 'SIGQUIT']

export const LOCK_HELP = `
Waits for the lock, runs the command with the fencing token in $RAFTCACHED_LOCK_TOKEN, and
releases the lock. The exit status is the command's, or 1 if --wait ran out.

If the lock is lost, the command gets SIGTERM, then SIGKILL after a tenth of --expires, and the
exit status is 4. The command must pass signals on to its own children. If this program is
killed with SIGKILL, the command keeps running without the lock.

Examples:
  client lock migrate -- ./manage.py migrate
  client lock nightly --wait 0 -- sh -c 'exec ./report "$RAFTCACHED_LOCK_TOKEN"'`

/** @returns the exit status. */
export async function runLock(
  client: Client,
  name: string,
  command: readonly string[],
  { expires, wait }: LockFlags,
): Promise<number> {
  const limit = wait === undefined ? {} : { timeoutMs: 1_000 * wait }
  const lock = await client.lock(name, { expiresInS: expires, ...limit }).catch((error) => {
    if (error instanceof StoreError && error.code === 'conflict') return warn(error.message)
    throw error
  })
  if (!lock) return EXIT.no
  const status = await runUnder(lock, command, 1_000 * GRACE_SHARE * expires)
  const wasLost = lock.signal.aborted
  const wasHeld = await lock.release().catch((error: Error) => {
    return warn(`lock ${name} could not be released, and will expire: ${error.message}`)
  })
  if (!wasLost && wasHeld === false) warn(`lock ${name} was lost while the command ran`)
  return wasLost || wasHeld === false ? EXIT.unknown : status
}

function runUnder(lock: Lock, command: readonly string[], graceMs: number): Promise<number> {
  const [program = '', ...args] = command
  const env = { ...process.env, RAFTCACHED_LOCK_TOKEN: String(lock.token) }
  const cannotRun = ({ code }: NodeJS.ErrnoException) => {
    warn(`cannot run ${program} (${code})`)
    return code === 'ENOENT' ? NOT_FOUND : NOT_EXECUTABLE
  }
  let child: ChildProcess
  try {
    child = spawn(program, args, { stdio: 'inherit', env })
  } catch (error) {
    return Promise.resolve(cannotRun(error as Error)) // Node emits only some errors as events
  }
  const stop = () => {
    warn(`${(lock.signal.reason as Error).message}; stopping ${program}`)
    child.kill('SIGTERM')
    setTimeout(() => child.kill('SIGKILL'), graceMs).unref()
  }
  const relay = (signal: NodeJS.Signals) => {
    if (!(HAS_TERMINAL && FROM_KEYBOARD.includes(signal))) child.kill(signal)
  }
  lock.signal.addEventListener('abort', stop)
  for (const signal of RELAYED) process.on(signal, relay)
  return new Promise<number>((resolve) => {
    child.on('error', (error) => {
      // Otherwise a signal could not be sent, and the command still runs.
      if (child.pid === undefined) resolve(cannotRun(error))
    })
    child.on('exit', (code, signal) => {
      resolve(signal ? SIGNALED + constants.signals[signal] : (code ?? EXIT.unknown))
    })
  }).finally(() => {
    lock.signal.removeEventListener('abort', stop)
    for (const signal of RELAYED) process.off(signal, relay)
  })
}

function warn(message: string): null {
  process.stderr.write(`client: ${printableMessage(message)}\n`)
  return null
}

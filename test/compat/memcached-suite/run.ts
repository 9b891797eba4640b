/**
 * Runs a test program with a time limit, and returns its interleaved output and errors. It kills
 * only the process group that it started.
 */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'

/** Lines are truncated, because failures quote whole values. */
const LINE_CHARACTERS_MAX = 400
/** Exit statuses for Perl's `die` and a missing command. Other statuses count failed subtests. */
const DIED = 255
const NOT_FOUND = 127
const GRACE_MS = 5_000

export interface Outcome {
  readonly lines: readonly string[]
  /** Why the program did not exit normally, or null. */
  readonly problem: string | null
}

export interface RunOptions {
  readonly cwd: string
  readonly env: Readonly<Record<string, string>>
  readonly seconds: number
  readonly signal: AbortSignal
}

export async function run(command: readonly string[], options: RunOptions): Promise<Outcome> {
  // One pipe for both keeps their order.
  const child = spawn('sh', ['-c', 'exec "$@" 2>&1', 'sh', ...command], {
    cwd: options.cwd,
    env: { ...process.env, ...options.env },
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  })
  const end = (signal: NodeJS.Signals) => {
    try {
      if (child.pid) process.kill(-child.pid, signal)
    } catch {
      // It has already exited.
    }
  }
  let isLate = false
  const timers = [
    setTimeout(() => {
      isLate = true
      end('SIGTERM')
    }, options.seconds * 1_000),
    setTimeout(() => end('SIGKILL'), options.seconds * 1_000 + GRACE_MS),
  ]
  const abort = () => end('SIGTERM')
  options.signal.addEventListener('abort', abort)
  const lines: string[] = []
  createInterface({ input: child.stdout, crlfDelay: Number.POSITIVE_INFINITY }).on('line', (line) =>
    lines.push(line.slice(0, LINE_CHARACTERS_MAX)),
  )
  const [code, signal] = await new Promise<[number | null, NodeJS.Signals | null]>(
    (resolve, reject) => {
      child.once('error', reject)
      child.once('close', (...ended) => resolve(ended))
    },
  )
  for (const timer of timers) clearTimeout(timer)
  options.signal.removeEventListener('abort', abort)
  return {
    lines,
    problem: isLate ? `not done after ${options.seconds} s` : problemOf(code, signal),
  }
}

function problemOf(code: number | null, signal: NodeJS.Signals | null): string | null {
  if (signal !== null) return `ended by ${signal}`
  if (code === NOT_FOUND) return 'is not installed'
  return code === DIED ? 'died' : null
}

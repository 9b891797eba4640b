/**
 * `raftcached status`: shows the state of a cluster, once or repeatedly.
 *
 * On a terminal, `--watch` redraws the alternate screen until a signal arrives, then restores the
 * terminal and prints the last screen. To a file or pipe it appends each screen or JSON line. It
 * keeps running while the cluster is unreachable, because operators want to see that state too.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { styleText } from 'node:util'
import { waitUntil } from '../../../src/admin/ask-leader.ts'
import type { ClusterAccess } from '../../../src/admin/cluster.ts'
import { explain } from '../../../src/admin/explain.ts'
import type { Observation } from '../../../src/admin/observation.ts'
import { observe } from '../../../src/admin/observe.ts'
import { overviewOf } from '../../../src/admin/overview.ts'
import { isAdvisory } from '../../../src/admin/problems.ts'
import { whyNoneMayStop } from '../../../src/admin/restart-check.ts'
import type { ScreenOptions } from '../../../src/admin/screen-text.ts'
import { drawScreen } from '../../../src/admin/status-screen.ts'
import { LoginError } from '../../../src/client/login.ts'
import { printableJson } from '../../../src/protocol/printable.ts'
import { printing, printProgress } from '../../lib/output.ts'

const REFRESH_MS = 1_000
const COLUMNS = 80

export interface StatusFlags {
  readonly json?: boolean
  readonly verbose?: boolean
  readonly watch?: boolean
  readonly check?: boolean
  readonly wait?: boolean
  readonly timeout: number
  /** See `ScreenOptions`. */
  readonly clusterFlags?: string
}

export async function showStatus(cluster: ClusterAccess, flags: StatusFlags): Promise<void> {
  const ready = flags.wait ? await waitForVoters(cluster, flags.timeout) : null
  if (flags.watch) return watchStatus(cluster, flags)
  const observation = ready ?? (await observe(cluster))
  await printing(async (out) => out.line(describe(observation, flags).trimEnd()))
  if (flags.check && !overviewOf(observation).problems.every(isAdvisory)) process.exitCode = 1
}

/** @throws Error with the reason if it is still unsafe to stop a server at the timeout. */
async function waitForVoters(cluster: ClusterAccess, timeoutMs: number): Promise<Observation> {
  let observation: Observation | null = null
  const look = async () => {
    observation = await observe(cluster, observation?.samples)
    return whyNoneMayStop(observation)
  }
  await waitUntil(cluster, look, timeoutMs, printProgress)
  if (!observation) throw new Error('nothing was seen')
  return observation
}

function describe(observation: Observation, { json, verbose, clusterFlags }: StatusFlags): string {
  const overview = overviewOf(observation)
  return json
    ? `${printableJson(overview)}\n`
    : drawScreen(overview, { ...lookOf(), clusterFlags, isVerbose: verbose })
}

/** Node enables colours on a terminal unless NO_COLOR is set, and elsewhere with FORCE_COLOR. */
function lookOf(): ScreenOptions {
  return {
    columns: process.stdout.isTTY ? process.stdout.columns || COLUMNS : COLUMNS,
    paint: (style, text) => styleText(style, text, { stream: process.stdout }),
  }
}

// ---------------------------------------------------------------- watching

/** Switches to the alternate screen, hides the cursor, and disables line wrapping. */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l'
const LEAVE = '\x1b[?1049l\x1b[?7h\x1b[?25h'
const HOME = '\x1b[H'
const ERASE_LINE_END = '\x1b[K'
const ERASE_BELOW = '\x1b[J'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

async function watchStatus(cluster: ClusterAccess, flags: StatusFlags): Promise<void> {
  const isDrawn = process.stdout.isTTY && !flags.json
  let isStopped = false
  const stopped = new Promise<null>((resolve) => {
    for (const signal of SIGNALS) {
      process.on(signal, () => {
        isStopped = true
        resolve(null)
      })
    }
  })
  // Only a failure of the first request is fatal, because the address may be mistyped.
  const first = await Promise.race([observe(cluster), stopped])
  if (!first) process.exit(0)
  let observation: Observation = first
  let screen = describe(observation, flags)
  if (isDrawn) process.stdout.write(ENTER)
  try {
    await printing(async (out) => {
      for (let isFirst = true; !isStopped; isFirst = false) {
        if (isDrawn) process.stdout.write(inPlace(screen, process.stdout.rows))
        else {
          out.line(`${isFirst || flags.json ? '' : '\n'}${screen.trimEnd()}`)
          await out.flush()
        }
        await Promise.race([delay(REFRESH_MS), stopped])
        if (isStopped) return
        try {
          const { samples } = observation
          observation = (await Promise.race([observe(cluster, samples), stopped])) ?? observation
          screen = describe(observation, flags)
        } catch (error) {
          if (error instanceof LoginError) throw error
          screen = unanswered(explain(error), flags)
        }
      }
    })
  } finally {
    if (isDrawn) process.stdout.write(`${LEAVE}${screen}`)
  }
  process.exit(0) // do not wait for open connections to time out
}

function unanswered(why: string, { json }: StatusFlags): string {
  return json ? `${printableJson({ failure: why })}\n` : `${why}; asking again\n`
}

/**
 * Draws a screen over the previous one without clearing it, to avoid flicker. On a short terminal
 * blank lines are dropped first, and then the last lines, because problems are at the top.
 * @param rows The terminal's number of rows; 0 if unknown.
 */
export function inPlace(screen: string, rows: number): string {
  const lines = screen.split('\n').slice(0, -1)
  const most = rows > 1 ? rows - 1 : lines.length
  const kept = lines.length > most ? lines.filter((line) => line !== '') : lines
  const shown = kept.slice(0, most)
  return `${HOME}${shown.map((line) => `${line}${ERASE_LINE_END}\r\n`).join('')}${ERASE_BELOW}`
}

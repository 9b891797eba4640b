/**
 * `store status`: shows the state of a cluster, once or (with `--watch`) again and again.
 *
 * It prints a screen or, with `--json`, an object. With `--wait` it first waits until a server may
 * be stopped. With `--check` the exit status says whether there are problems.
 *
 * On a terminal `--watch` redraws one screen, on the terminal's alternate screen, until a signal
 * ends it. The terminal is then as before, with the last screen printed below the command. To a
 * file or a pipe it writes the screens or JSON lines one after the other. It goes on while the
 * cluster does not answer, because that is a state people want to see.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { styleText } from 'node:util'
import { waitUntil } from '../../../src/admin/ask-leader.ts'
import type { Cluster } from '../../../src/admin/cluster.ts'
import { explain } from '../../../src/admin/explain.ts'
import type { Observation } from '../../../src/admin/observation.ts'
import { observe } from '../../../src/admin/observe.ts'
import { overviewOf } from '../../../src/admin/overview.ts'
import { whyNoneMayStop } from '../../../src/admin/restart-check.ts'
import { LoginError } from '../../../src/client/login.ts'
import { printableJson } from '../../../src/protocol/printable.ts'
import { printing, printProgress } from '../../lib/output.ts'
import { drawScreen, type Look } from '../../lib/status-screen.ts'

const REFRESH_MS = 1_000
const COLUMNS = 80

export interface StatusFlags {
  readonly json?: boolean
  readonly watch?: boolean
  readonly check?: boolean
  readonly wait?: boolean
  readonly timeout: number
}

export async function showStatus(cluster: Cluster, flags: StatusFlags): Promise<void> {
  const ready = flags.wait ? await waitForVoters(cluster, flags.timeout) : null
  if (flags.watch) return watchStatus(cluster, flags)
  const observation = ready ?? (await observe(cluster))
  await printing(async (out) => out.line(describe(observation, flags).trimEnd()))
  if (flags.check && overviewOf(observation).problems.length > 0) process.exitCode = 1
}

/** @throws Error with what is missing, if no server may be stopped before the time is over. */
async function waitForVoters(cluster: Cluster, timeoutMs: number): Promise<Observation> {
  let observation: Observation | null = null
  const look = async () => {
    observation = await observe(cluster, observation?.samples)
    return whyNoneMayStop(observation)
  }
  await waitUntil(cluster, look, timeoutMs, printProgress)
  if (!observation) throw new Error('nothing was seen')
  return observation
}

function describe(observation: Observation, { json }: StatusFlags): string {
  const overview = overviewOf(observation)
  return json ? `${printableJson(overview)}\n` : drawScreen(overview, lookOf())
}

/**
 * The width and the colours. Node decides on colours: on a terminal unless NO_COLOR is set,
 * elsewhere only with FORCE_COLOR.
 */
function lookOf(): Look {
  return {
    columns: process.stdout.isTTY ? process.stdout.columns || COLUMNS : COLUMNS,
    paint: (style, text) => styleText(style, text, { stream: process.stdout }),
  }
}

// ---------------------------------------------------------------- watching

/**
 * Switches to the alternate screen, hides the cursor, and cuts long lines instead of wrapping them.
 */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l'
const LEAVE = '\x1b[?1049l\x1b[?7h\x1b[?25h'
const HOME = '\x1b[H'
const ERASE_LINE_END = '\x1b[K'
const ERASE_BELOW = '\x1b[J'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

async function watchStatus(cluster: Cluster, flags: StatusFlags): Promise<void> {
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
  // A failure of the first request ends the command, as the address may be mistyped. Later ones do
  // not.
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
 * The characters that draw a screen over the last one. They do not clear it first, so nothing
 * flickers. If the terminal has too few rows, empty lines are left out first, and then the last
 * lines, because problems are at the top.
 * @param rows The terminal's number of rows; 0 if unknown.
 */
export function inPlace(screen: string, rows: number): string {
  const lines = screen.split('\n').slice(0, -1)
  const most = rows > 1 ? rows - 1 : lines.length
  const kept = lines.length > most ? lines.filter((line) => line !== '') : lines
  const shown = kept.slice(0, most)
  return `${HOME}${shown.map((line) => `${line}${ERASE_LINE_END}\r\n`).join('')}${ERASE_BELOW}`
}

/**
 * Renders the output of `raftcached status` for a reader who knows memcached but not Raft: the
 * verdict, the problems, at most one next step, and then the facts. Pure.
 *
 * Text wraps at the width of the screen. Text from the network is escaped, so that it can neither
 * end a line nor control the terminal.
 */

import { STAGED_SOCKET } from '../options/service-paths.ts'
import type { ClusterStatus } from '../protocol/cluster/status.ts'
import { printableMessage } from '../protocol/printable.ts'
import { counted } from '../protocol/words.ts'
import { besides } from './differences.ts'
import { clusterName, memberLines } from './member-lines.ts'
import { observationFrom } from './observation.ts'
import { hasStatistics, type Overview, overviewOf } from './overview.ts'
import { isAdvisory, type Problem } from './problems.ts'
import { PLAIN, type ScreenOptions, wrapped } from './screen-text.ts'
import { detailBlocks } from './status-details.ts'
import { clusterGroups, type Offers, singleServerView, withFlags } from './store-view.ts'
import { topicLines } from './topic-lines.ts'

type Step = Pick<Problem, 'advice' | 'commands'>

/** The smallest supported width; it must exceed the indent. */
const COLUMNS_MIN = 20

/** @returns all lines, each with its line end. */
export function drawScreen(overview: Overview, given: ScreenOptions = PLAIN): string {
  const look = { ...given, columns: Math.max(COLUMNS_MIN, given.columns) }
  const step = look.isVerbose ? undefined : nextStep(overview)
  const offers: Offers = look.isVerbose ? 'all' : step ? 'none' : 'first'
  const single = singleServerView(overview, look.clusterFlags, offers)
  const groups = single?.groups ?? clusterGroups(overview, look.clusterFlags, offers)
  const parts = [
    headline(single?.name ?? clusterName(overview), overview, look),
    overview.problems.flatMap((each) => problemLines(each, look)),
    differenceLines(overview, look),
    step ? stepLines(step, look) : [],
    single ? [] : memberLines(overview, look),
    ...groups.map(({ topics }) => topics.flatMap((topic) => topicLines(topic, look))),
    ...(look.isVerbose ? detailBlocks(overview, look) : []),
  ]
  const blocks = parts.filter((lines) => lines.length > 0)
  return blocks.map((lines) => lines.map((line) => `${line}\n`).join('')).join('\n')
}

/** Renders the screen from this status alone, without querying the members. */
export function describeStatus(status: ClusterStatus): string {
  return drawScreen(overviewOf(observationFrom(status)))
}

function headline(name: string, overview: Overview, look: ScreenOptions): string[] {
  const style = overview.problems[0]?.severity === 'critical' ? 'red' : 'bold'
  return wrapped(`${name}: ${verdict(overview)}`, look.columns).map((line) =>
    look.paint(style, line),
  )
}

function verdict(overview: Overview): string {
  if (overview.singleServer?.address === STAGED_SOCKET) return 'staged, serves no application'
  const problems = overview.problems.filter(({ severity }) => severity !== 'info')
  const [worst] = problems
  if (worst?.severity === 'critical') {
    return `${worst.shard === undefined ? '' : `in shard ${worst.shard}, `}${worst.impact}`
  }
  // Without statistics, problems such as full memory go unseen.
  const lacksLogin = overview.problems.some(({ code }) => code === 'loginRequired')
  const isKnown = hasStatistics(overview) && !lacksLogin
  if (!worst) return isKnown ? 'healthy' : 'running'
  if (problems.every(isAdvisory))
    return `${lacksLogin ? 'running' : 'working'}, with ${counted(problems.length, 'warning')}`
  if (!isKnown) return 'needs attention'
  return `needs attention, but ${worst.impact ?? 'reads and writes continue'}`
}

/** An advisory problem may stay for good, so it must not hide the commands that protect sessions. */
function nextStep({ problems, differences }: Overview): Step | undefined {
  const [worst] = problems
  if (worst && !isAdvisory(worst)) {
    return problems.find(({ code, commands }) => code === worst.code && commands) ?? worst
  }
  const commands = differences.find((each) => each.commands?.length)?.commands
  return commands ? { advice: 'Protect those keys, which deletes nothing.', commands } : worst
}

function stepLines({ advice, commands }: Step, look: ScreenOptions): string[] {
  return [...wrapped(advice, look.columns, 'Next: '), ...commandLines(commands, look)]
}

function problemLines(problem: Problem, look: ScreenOptions): string[] {
  const { kind, severity, advice, commands } = problem
  const style = severity === 'critical' || kind === 'silent' ? 'red' : 'yellow'
  const text = `${isAdvisory(problem) ? 'warning: ' : ''}${withoutTimeUntilDead(problem.text)}`
  const whole = look.isVerbose ? `${text}. ${advice}` : text
  return [
    ...wrapped(whole, look.columns, '! ').map((line) => look.paint(style, line)),
    ...(look.isVerbose ? commandLines(commands, look) : []),
  ]
}

/** Strips `--evict-after` from a text that quotes the leader's note about an unresponsive voter. */
function withoutTimeUntilDead(text: string): string {
  return text.replace(/, dead after \d+ s/, '')
}

function differenceLines({ problems, differences }: Overview, look: ScreenOptions): string[] {
  return besides(problems, differences).flatMap(({ text, commands }) => [
    ...wrapped(text, look.columns, '- ').map((line) => look.paint('yellow', line)),
    ...(look.isVerbose ? commandLines(commands, look) : []),
  ])
}

/** They are not wrapped, because a pasted part of such a line would be another command. */
function commandLines(commands: readonly string[] = [], { clusterFlags }: ScreenOptions): string[] {
  return commands.map((command) => `    ${printableMessage(withFlags(command, clusterFlags))}`)
}

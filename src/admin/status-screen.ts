/**
 * Renders the output of `raftcached status`, as shown in docs/reference/status.md. Pure.
 *
 * No line is wider than the screen: text wraps, and long addresses are truncated on the left. Text
 * from the network is escaped, so that it can neither end a line nor control the terminal.
 */

import { addressText } from '../io/io.ts'
import { STAGED_SOCKET } from '../options/service-paths.ts'
import { SESSIONS_PERSIST } from '../protocol/cluster/eviction-settings.ts'
import { settingNamed } from '../protocol/cluster/settings.ts'
import type { ClusterStatus } from '../protocol/cluster/status.ts'
import { printable, printableMessage } from '../protocol/printable.ts'
import { counted } from '../protocol/words.ts'
import { describeBackup } from './backup-status.ts'
import { besides, byVersion } from './differences.ts'
import { describeSpan, limitText, secondsText, shortCountText, shortSizeText } from './format.ts'
import { isDiskLow } from './gauges.ts'
import { withoutTimeUntilDead } from './legacy-status.ts'
import { observationFrom } from './observation.ts'
import { clientAddressText, isLagging, type MemberOverview, votesOf } from './observed-shard.ts'
import { type Overview, overviewOf, type ShardOverview } from './overview.ts'
import { describePeerTransports } from './peer-security.ts'
import { AFTER_RENUMBERING, isAdvisory, type Problem } from './problems.ts'
import { describeMayFail, describeVotes, roleOf } from './roles.ts'
import { topicBlocks } from './single-server-screen.ts'
import { singleServerView, withFlags } from './single-server-view.ts'

export type Style = 'bold' | 'dim' | 'red' | 'green' | 'yellow'

export interface ScreenOptions {
  readonly columns: number
  /** Applies a style; returns the text unchanged if there are no colours. */
  readonly paint: (style: Style, text: string) => string
  /** The flags with which a recommended command reaches this cluster. */
  readonly clusterFlags?: string | undefined
}

export const PLAIN: ScreenOptions = { columns: 80, paint: (_, text) => text }

interface Cell {
  readonly text: string
  readonly style?: Style | undefined
}

interface Column {
  readonly title: string
  readonly isNumber?: boolean
  /** Whether this column is shortened if the table is too wide. */
  readonly isShortened?: boolean
  readonly cell: (member: MemberOverview) => Cell | string
}

const ADDRESS_CHARACTERS_MIN = 12

/** The smallest supported width; it must exceed the indent. */
const COLUMNS_MIN = 20

/** @returns all lines, each with its line end. */
export function drawScreen(overview: Overview, given: ScreenOptions = PLAIN): string {
  const look = { ...given, columns: Math.max(COLUMNS_MIN, given.columns) }
  const { members, problems, differences } = overview
  const single = singleServerView(overview, look.clusterFlags)
  const parts = [
    single ? headlineOfOne(single.name, overview, look) : headline(overview, look),
    problems.flatMap((each) => problemLines(each, look)),
    besides(problems, differences).flatMap(({ text, commands }) => [
      ...wrapped(text, look.columns, '- ').map((line) => look.paint('yellow', line)),
      ...commandLines(commands, look),
    ]),
    ...(single
      ? [
          ...topicBlocks(single, look),
          describePeerTransports(overview.gates).flatMap((text) => wrapped(text, look.columns)),
        ]
      : [
          members.length === 0 ? [] : membersTable(overview, look),
          hasStatistics(overview) ? statistics(overview, look) : [],
          summary(overview, look),
        ]),
  ]
  const blocks = parts.filter((lines) => lines.length > 0)
  return blocks.map((lines) => lines.map((line) => `${line}\n`).join('')).join('\n')
}

function problemLines(problem: Problem, look: ScreenOptions): string[] {
  const { kind, severity, shard, advice, commands } = problem
  if (kind === 'noLeader' && shard === undefined) return [] // it is in the headline
  const style = severity === 'critical' || kind === 'silent' ? 'red' : 'yellow'
  // The server's row already says `dead`.
  const text = kind === 'silent' ? withoutTimeUntilDead(problem.text) : problem.text
  const advised = `${text}. ${advice}`
  const whole = isAdvisory(problem) ? `warning: ${advised}` : commands ? advised : text
  const lines = wrapped(whole, look.columns, '! ').map((line) => look.paint(style, line))
  return [...lines, ...commandLines(commands, look)]
}

/** They are not wrapped, because a pasted part of such a line would be another command. */
function commandLines(commands: readonly string[] = [], { clusterFlags }: ScreenOptions): string[] {
  return commands.map((command) => `    ${printableMessage(withFlags(command, clusterFlags))}`)
}

function headline(overview: Overview, look: ScreenOptions): string[] {
  const { cluster, leader, whyNoLeader, members, shards } = overview
  if (shards) return headlineOfShards(cluster, shards, look)
  const { columns, paint } = look
  const member = members.find(({ id }) => id === leader)
  const where = member ? `, ${clientAddressText(member)}` : ''
  const who =
    leader === null
      ? `no leader: ${whyNoLeader ?? 'reason unknown'}`
      : `server ${leader} leads${where}`
  const term = member?.term ? `, term ${member.term}` : ''
  const isStranded = overview.hasToken && overview.problems.some(({ code }) => code === 'noQuorum')
  const lines = wrapped(
    `cluster ${cluster ?? '(none yet)'}: ${who}${term}${isStranded ? `. ${AFTER_RENUMBERING}` : ''}`,
    columns,
  )
  return lines.map((line) => paint(leader === null ? 'red' : 'bold', line))
}

function headlineOfOne(name: string, overview: Overview, look: ScreenOptions): string[] {
  const [worst] = overview.problems
  // Without statistics, problems such as full memory go unseen.
  const well = hasStatistics(overview) ? 'healthy' : 'running'
  const state = worst ? (worst.impact ?? 'reads and writes continue') : well
  const isStaged = overview.singleServer?.address === STAGED_SOCKET
  const text = `${name}: ${isStaged ? 'staged, serves no application' : state}`
  const style = worst?.severity === 'critical' ? 'red' : 'bold'
  return wrapped(text, look.columns).map((line) => look.paint(style, line))
}

function headlineOfShards(
  cluster: string | null,
  shards: readonly ShardOverview[],
  look: ScreenOptions,
) {
  const leaderless = shards.filter(({ leader }) => leader === null)
  const names = leaderless.map(({ shard }) => shard).join(', ')
  const state =
    leaderless.length === 0
      ? 'each has a leader'
      : `no leader in ${leaderless.length === 1 ? 'shard' : 'shards'} ${names}`
  const lines = wrapped(
    `cluster ${cluster}: ${counted(shards.length, 'shard')}, ${state}`,
    look.columns,
  )
  return lines.map((line) => look.paint(leaderless.length > 0 ? 'red' : 'bold', line))
}

function summary(overview: Overview, look: ScreenOptions): string[] {
  const { membership, reads, balancers, members, shards, votersAlive } = overview
  const { voters, majority } = votesOf(members)
  const noun = overview.hasToken ? 'machine' : 'server'
  const facts = [
    ...(shards?.map(describeShard) ?? [
      voters === 0 ? null : `voters: ${voters}, responding: ${votersAlive}, quorum: ${majority}`,
      voters === 0 ? null : `tolerance: ${describeMayFail(overview, members, noun)}`,
      membership === null ? null : `membership: ${membership}`,
    ]),
    overview.isSingle && !overview.hasToken
      ? 'each key is on one server: there is no failover'
      : null,
    reads === null ? null : `reads: ${readsOf(shards ?? []) ?? reads}`,
    ...describeModes(
      members.filter(({ id }) => (shards ?? [overview]).some(({ leader }) => leader === id)),
    ),
    overview.backup ? describeBackup(overview.backup) : null,
    ...byVersion(members).map(([version, those]) => {
      return `${version}: ${those.map(({ id, uptimeS }) => `${id} up ${known(uptimeS, secondsText)}`).join(', ')}`
    }),
    describeRuntimes(members),
    balancers.length === 0 ? null : `load balancer: ${balancers.map(describeBalancer).join(', ')}`,
    ...describePeerTransports(overview.gates),
  ]
  return facts.filter((fact) => fact !== null).flatMap((fact) => wrapped(fact, look.columns))
}

function describeRuntimes(members: readonly MemberOverview[]): string | null {
  const versions = new Set(members.flatMap(({ nodeVersion }) => nodeVersion ?? []))
  return versions.size === 0 ? null : `runtime: Node.js ${[...versions].join(', ')}`
}

const CACHE_TEXTS = {
  durable: 'on disk; a flush removes the kept items too',
  cacheMode: 'cache mode; a flush spares the kept items',
  volatile: 'volatile cache, in memory only; a restart removes them',
  persistSessions: SESSIONS_PERSIST,
} as const

function describeModes(leaders: readonly MemberOverview[]): string[] {
  const [leader] = leaders
  const keptEvictions = leaders.reduce((sum, each) => sum + (each.keptEvictions ?? 0), 0)
  if (!leader?.cache || !leader.whenFull) return []
  const { cache, whenFull } = leader
  const count = keptEvictions ? ` (${keptEvictions} so far)` : ''
  return [
    `evictable items: ${CACHE_TEXTS[cache]}`,
    `when-full: ${settingNamed('when-full').describe(whenFull)}${count}`,
  ]
}

function describeShard({ shard, membership, ...votes }: ShardOverview): string {
  return `shard ${shard}: ${describeVotes(votes)}${membership === null ? '' : `; ${membership}`}`
}

/** @returns null unless the shards' read modes differ, as they do during a change. */
function readsOf(shards: readonly ShardOverview[]): string | null {
  const modes = new Set(shards.flatMap(({ reads }) => reads ?? []))
  if (modes.size < 2) return null
  return shards.map(({ shard, reads }) => `${reads ?? '?'} in shard ${shard}`).join(', ')
}

function describeBalancer({ host, port, failure }: Overview['balancers'][number]): string {
  return `${addressText({ host, port })}${failure === null ? '' : ' (no answer)'}`
}

// ---------------------------------------------------------------- members

const MEMBER_COLUMNS: readonly Column[] = [
  { title: 'server', cell: ({ id }) => id },
  { title: 'role', cell: roleCell },
  { title: 'clients', isShortened: true, cell: clientAddressText },
  { title: 'position', isNumber: true, cell: ({ lastIndex }) => known(lastIndex, String) },
  { title: 'behind', isNumber: true, cell: behind },
  { title: 'heard', isNumber: true, cell: (member) => known(member.lastHeardMsAgo, describeSpan) },
  { title: '', cell: learnerState },
]

const SHARD_COLUMN: Column = {
  title: 'shard',
  isNumber: true,
  cell: ({ shard }) => String(shard ?? ''),
}

function membersTable({ members, shards, hasToken }: Overview, look: ScreenOptions): string[] {
  const own = MEMBER_COLUMNS.map((column) =>
    hasToken && column.title === 'clients' ? { ...column, title: 'address' } : column,
  )
  const columns = shards ? [SHARD_COLUMN, ...own] : own
  const rows = members.map((member) => cellsOf(columns, withoutStaleRole(member, members)))
  return table(columns, rows, look)
}

/** A failed leader's last report still says that it leads, until the server counts as dead. */
function withoutStaleRole(
  member: MemberOverview,
  members: readonly MemberOverview[],
): MemberOverview {
  const { role, term, cluster, shard } = member
  if (role !== 'leader' || term === null) return member
  const peers = members.filter((peer) => peer.cluster === cluster && peer.shard === shard)
  const hasSuccessor = peers.some((peer) => peer.role === 'leader' && (peer.term ?? 0) > term)
  return hasSuccessor ? { ...member, role: null } : member
}

const ROLE_STYLES: Record<string, Style> = { 'no member': 'dim', dead: 'red', leader: 'green' }

function roleCell(member: MemberOverview): Cell {
  const text = roleOf(member)
  return { text, style: ROLE_STYLES[text] }
}

function behind(member: MemberOverview): Cell {
  return {
    text: known(member.lag, shortCountText),
    style: isLagging(member) ? 'yellow' : undefined,
  }
}

/** A learner's state. Other conditions are shown above the table, as problems. */
function learnerState({ voter, conditions }: MemberOverview): string {
  const has = (wanted: string) => !voter && conditions?.some(({ code }) => code === wanted)
  return has('catchingUp') ? 'catching up' : has('standby') ? 'standby' : ''
}

// ---------------------------------------------------------------- statistics

const STATISTIC_COLUMNS: readonly Column[] = [
  { title: 'server', cell: ({ id }) => id },
  { title: 'items', isNumber: true, cell: ({ items }) => known(items, shortCountText) },
  { title: 'memory', isNumber: true, cell: ({ itemBytes }) => known(itemBytes, shortSizeText) },
  { title: 'limit', isNumber: true, cell: ({ memoryLimitBytes: max }) => known(max, limitText) },
  { title: 'disk free', isNumber: true, cell: diskFree },
  { title: 'log', isNumber: true, cell: ({ logBytes }) => known(logBytes, shortSizeText) },
  {
    title: 'keystore',
    isNumber: true,
    cell: ({ keystoreBytes: size }) => known(size, shortSizeText),
  },
  {
    title: 'reads/s',
    isNumber: true,
    cell: (member) => known(member.readsPerSecond, shortCountText),
  },
  {
    title: 'writes/s',
    isNumber: true,
    cell: (member) => known(member.writesPerSecond, shortCountText),
  },
]

/** Shown after the limit while eviction is on. */
const EVICTION_COLUMNS: readonly Column[] = [
  {
    title: 'kept',
    isNumber: true,
    cell: ({ unevictableBytes: kept }) => known(kept, shortSizeText),
  },
  { title: 'evicted', isNumber: true, cell: ({ evictions }) => known(evictions, shortCountText) },
]

function hasStatistics({ members }: Overview): boolean {
  return members.some(({ items }) => items !== null)
}

function statistics(overview: Overview, look: ScreenOptions): string[] {
  const { readsPerSecond, writesPerSecond } = overview
  const members = overview.members.filter(({ items }) => items !== null)
  const added = members.some(({ evictions }) => evictions !== null) ? EVICTION_COLUMNS : []
  const columns = STATISTIC_COLUMNS.flatMap((column) =>
    column.title === 'limit' ? [column, ...added] : [column],
  )
  const rows = members.map((member) => cellsOf(columns, member))
  // The other columns have no total, because all servers of a shard have the same items.
  const total = [known(readsPerSecond, shortCountText), known(writesPerSecond, shortCountText)]
  const blanks = columns.slice(1 + total.length).map(() => '')
  if (rows.length > 1) rows.push(['all', ...blanks, ...total].map(asCell))
  return table(columns, rows, look)
}

function diskFree(member: MemberOverview): Cell {
  return {
    text: known(member.diskFreeBytes, shortSizeText),
    style: isDiskLow(member) ? 'red' : undefined,
  }
}

// ---------------------------------------------------------------- lines

function known(value: number | null, describe: (value: number) => string): string {
  return value === null ? '?' : describe(value)
}

function cellsOf(columns: readonly Column[], member: MemberOverview): Cell[] {
  return columns.map(({ cell }) => asCell(cell(member)))
}

function table(
  columns: readonly Column[],
  cells: readonly Cell[][],
  look: ScreenOptions,
): string[] {
  const titles = columns.map(({ title }): Cell => ({ text: title, style: 'dim' }))
  const rows = [titles, ...cells]
  const widths = columns.map((_, at) => Math.max(...rows.map((row) => row[at]?.text.length ?? 0)))
  const total = widths.reduce((sum, width) => sum + 2 + width, 0)
  const shortened = columns.findIndex(({ isShortened }) => isShortened)
  const width = widths[shortened]
  if (width !== undefined && total > look.columns) {
    const room = Math.max(ADDRESS_CHARACTERS_MIN, width - (total - look.columns))
    widths[shortened] = Math.min(width, room)
  }
  return rows.map((row) => {
    const cells = row.map((cell, at) => aligned(cell, widths[at] ?? 0, columns[at], look))
    return `  ${cells.join('  ')}`.trimEnd()
  })
}

function aligned(
  { text, style }: Cell,
  width: number,
  column: Column | undefined,
  look: ScreenOptions,
): string {
  const fitting = text.length > width ? `…${text.slice(text.length - width + 1)}` : text
  const blanks = ' '.repeat(width - fitting.length)
  const painted = style && fitting ? look.paint(style, fitting) : fitting
  return column?.isNumber ? blanks + painted : painted + blanks
}

function asCell(cell: Cell | string): Cell {
  const { text, style } = typeof cell === 'string' ? { text: cell, style: undefined } : cell
  return { text: printable(Buffer.from(text)), style }
}

/**
 * Wraps text between words, and inside a word longer than a line. Continuation lines are indented.
 * @param columns The width; it must exceed both the indent and the mark.
 * @param mark The prefix of the first line.
 */
export function wrapped(given: string, columns: number, mark = ''): string[] {
  const text = printable(Buffer.from(given))
  const lines: string[] = []
  let line = mark
  let isBegun = false
  const room = () => columns - line.length - (isBegun ? 1 : 0)
  for (const word of text.split(' ')) {
    let rest = word
    if (isBegun && rest.length > room()) {
      lines.push(line)
      line = '  '
      isBegun = false
    }
    while (rest.length > room()) {
      const part = rest.slice(0, room())
      rest = rest.slice(part.length)
      lines.push(line + part)
      line = '  '
    }
    line += isBegun ? ` ${rest}` : rest
    isBegun = true
  }
  return [...lines, line]
}

/** Renders the screen from this status alone, without querying the members. */
export function describeStatus(status: ClusterStatus): string {
  return drawScreen(overviewOf(observationFrom(status)))
}

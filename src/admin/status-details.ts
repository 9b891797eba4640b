/** What `raftcached status --verbose` adds, in the terms of Raft. Long addresses are truncated on the left. Pure. */

import { addressText } from '../io/io.ts'
import { printable } from '../protocol/printable.ts'
import { counted } from '../protocol/words.ts'
import { byVersion } from './differences.ts'
import { describeSpan, limitText, secondsText, shortCountText, shortSizeText } from './format.ts'
import { isDiskLow } from './gauges.ts'
import { clientAddressText, isLagging, type MemberOverview } from './observed-shard.ts'
import { hasStatistics, type Overview, type ShardOverview } from './overview.ts'
import { describePeerTransports } from './peer-security.ts'
import { describeVotes, roleOf } from './roles.ts'
import { type ScreenOptions, type Style, wrapped } from './screen-text.ts'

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

const AFTER_RENUMBERING =
  'If all addresses have changed, run raftcached invite on one machine, and raftcached join on the others.'

/** @returns the lines of each block. */
export function detailBlocks(overview: Overview, look: ScreenOptions): string[][] {
  return [
    headline(overview, look),
    overview.members.length === 0 ? [] : membersTable(overview, look),
    hasStatistics(overview) ? statistics(overview, look) : [],
    summary(overview, look),
  ]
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
  const { membership, reads, balancers, members, shards } = overview
  const facts = [
    ...(shards?.map(describeShard) ?? [membership === null ? null : `membership: ${membership}`]),
    reads === null ? null : `reads: ${readsOf(shards ?? []) ?? reads}`,
    describeBackOffs(members),
    ...byVersion(members).map(([version, those]) => {
      return `${version}: ${those.map(({ id, uptimeS }) => `${id} up ${known(uptimeS, secondsText)}`).join(', ')}`
    }),
    describeRuntimes(members),
    balancers.length === 0 ? null : `load balancer: ${balancers.map(describeBalancer).join(', ')}`,
    ...describePeerTransports(overview.gates),
  ]
  return facts.filter((fact) => fact !== null).flatMap((fact) => wrapped(fact, look.columns))
}

function describeBackOffs(members: readonly MemberOverview[]): string | null {
  const each = members.flatMap(({ id, backOffS }) => (backOffS ? `${id} for ${backOffS} s` : []))
  if (each.length === 0) return null
  return `failover: slower, because two servers have paused; backed off: ${each.join(', ')}`
}

function describeRuntimes(members: readonly MemberOverview[]): string | null {
  const versions = new Set(members.flatMap(({ nodeVersion }) => nodeVersion ?? []))
  return versions.size === 0 ? null : `runtime: Node.js ${[...versions].join(', ')}`
}

function describeShard({ shard, membership, whyNoLeader, ...votes }: ShardOverview): string {
  const note = whyNoLeader ?? membership
  return `shard ${shard}: ${describeVotes(votes)}${note === null ? '' : `; ${note}`}`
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

/** The table of servers, shard by shard. Pure. */
import type { Period } from './history.ts'
import { changesOfLeader, lane } from './lanes.ts'
import type { Gauge, PageSnapshot, ServerRow, Shard } from './snapshot.ts'
import { type Tree, tag } from './tree.ts'
import { countText, percent, spanText } from './words.ts'

interface Column {
  readonly title: string
  readonly hint: string
  readonly kind: 'number' | 'gauge'
  /** Returns null if the value is unknown. */
  readonly cell: (server: ServerRow) => Tree
}

/** For readers who do not know Raft. */
const PLAIN_ROLES: Readonly<Record<string, string>> = {
  learner: 'standby',
  candidate: 'waiting',
  voter: 'member',
}

const COLUMNS: readonly Column[] = [
  {
    title: 'Behind',
    kind: 'number',
    hint: 'Batches of writes that this server has yet to copy',
    cell: ({ lag, isBehind }) =>
      lag === null ? null : tag('span', { class: isBehind ? 'near' : '' }, countText(lag)),
  },
  {
    title: 'Disk write',
    kind: 'number',
    hint: 'How long a write has recently taken to reach the disk',
    cell: ({ syncMs: ms }) => {
      if (ms === null) return null
      return ms < 0.1 ? '< 0.1 ms' : `${ms < 10 ? ms.toFixed(1) : countText(ms)} ms`
    },
  },
  {
    title: 'Requests',
    kind: 'number',
    hint: 'Reads and writes of its own clients',
    cell: ({ requestsPerSecond: rate }) => (rate === null ? null : `${countText(rate)}/s`),
  },
  {
    title: 'Memory',
    kind: 'gauge',
    hint: 'Memory used by items, and the memory limit',
    cell: ({ memory }) => gauge(memory),
  },
  {
    title: 'Disk',
    kind: 'gauge',
    hint: 'Used and free space; writes fail at a full bar',
    cell: ({ disk }) => gauge(disk),
  },
  {
    title: 'Connections',
    kind: 'gauge',
    hint: 'Client connections, and their limit',
    cell: ({ connections }) => gauge(connections),
  },
]

export function serversTable({ shards, access }: PageSnapshot, period: Period): Tree {
  const mayChange = access.right === 'admin'
  const head = (attributes: Record<string, string>, ...text: Tree[]) =>
    tag('th', { scope: 'col', ...attributes }, text)
  const heads = [
    head({}, 'Server'),
    head({}, 'Role'),
    head({ class: 'time' }, `Leadership, last ${spanText(period.spanMs)} `, tag('span', {}, 'now')),
    ...COLUMNS.map(({ title, hint, kind }) => head({ class: kind, title: hint }, title)),
    ...(mayChange ? [head({}, tag('span', { class: 'unseen' }, 'Changes'))] : []),
  ]
  const bodies = shards.map((shard) => {
    const changes = changesOfLeader(shard, period.nowMs)
    const about = [
      shards.length > 1 &&
        tag('p', {}, tag('strong', {}, `Shard ${shard.shard}`), ' ', shard.membership),
      changes.length > 0 && tag('ul', { 'aria-label': 'Leader changes', tabindex: 0 }, changes),
    ]
    return tag(
      'tbody',
      {},
      about.some(Boolean) &&
        tag('tr', { class: 'about' }, tag('td', { colspan: heads.length }, tag('div', {}, about))),
      shard.servers.map((server) => row(server, shard, period, mayChange)),
    )
  })
  return [tag('thead', {}, tag('tr', {}, heads)), bodies]
}

function row(
  server: ServerRow,
  { leader, reigns, servers }: Shard,
  period: Period,
  mayChange: boolean,
): Tree {
  const { id, address, role, isSilent, isMember } = server
  const hasOtherVoter = servers.some((other) => other !== server && other.isVoter)
  const button = (change: string, text: string) => {
    const names = { 'data-key': change, 'data-change': `${change} ${id}` }
    return tag(
      'button',
      { type: 'button', ...names, 'aria-label': `${text}: server ${id}` },
      `${text}…`,
    )
  }
  const unknown = tag('span', { class: 'dim', role: 'img', 'aria-label': 'not known' }, '–')
  return tag(
    'tr',
    { 'data-key': id },
    tag('th', { scope: 'row' }, tag('code', {}, id), ' ', tag('small', {}, address)),
    tag(
      'td',
      { class: 'role' },
      tag(
        'span',
        { class: isSilent ? 'gone' : id === leader ? 'led' : '' },
        PLAIN_ROLES[role] ?? role,
      ),
    ),
    tag('td', { class: 'time' }, lane(server, reigns, period)),
    COLUMNS.map(({ title, kind, cell }) =>
      tag('td', { class: kind, 'data-title': title }, cell(server) ?? unknown),
    ),
    mayChange &&
      tag(
        'td',
        { class: 'changes' },
        id === leader && hasOtherVoter && button('hand-over', 'Transfer leadership'),
        isMember && button('remove', 'Remove'),
      ),
  )
}

function gauge(figure: Gauge | null): Tree {
  if (!figure) return null
  const { text, share, isNear, note } = figure
  const label = { role: 'img', 'aria-label': `${Math.floor(100 * (share ?? 0))} % of the limit` }
  const bar =
    share !== null && tag('svg', label, tag('rect', { width: percent(share), height: '100%' }))
  return tag(
    'div',
    { class: isNear ? 'near' : '' },
    text,
    bar,
    note !== undefined && tag('small', {}, note),
  )
}

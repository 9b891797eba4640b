/**
 * Renders the leader history as a timeline lane per server, and as text. Pure.
 *
 * A lane is thick while its server led, thin while it ran, red while it was unreachable, and dotted
 * where that is unknown. A gap begins at the old leader's last message, up to a heartbeat too early.
 */
import type { Period } from './history.ts'
import type { LeadershipPeriod, ServerRow, Shard } from './snapshot.ts'
import { type Tree, tag } from './tree.ts'
import { countText, percent, spanText, timeText } from './words.ts'

/** The fraction of a lane that a gap's label needs. */
const LABEL_SHARE = 0.22
/** The minimum width of a bar. */
const SHARE_MIN = 0.005

export function lane(
  server: ServerRow,
  leaders: readonly LeadershipPeriod[],
  period: Period,
): Tree {
  const { nowMs, fractionOf } = period
  const bar = (kind: string, height: number, fromMs: number, untilMs = nowMs) => {
    const end = fractionOf(untilMs)
    const width = Math.max(SHARE_MIN, end - fractionOf(fromMs))
    const box = { x: percent(end - width), width: percent(width), y: (24 - height) / 2, height }
    return end > 0 && tag('rect', { class: kind, ...box })
  }
  const own = leaders.filter(({ leader }) => leader === server.id)
  const silentMs = Math.max(server.heardMs ?? 0, own.at(-1)?.untilMs ?? 0) || nowMs
  const labels = own.map(({ fromMs, gapMs }, at) => {
    const start = fractionOf(fromMs)
    const hasRoom = start - fractionOf(own[at - 1]?.untilMs ?? 0) > LABEL_SHARE
    return (
      gapMs !== null &&
      hasRoom &&
      tag('text', { x: percent(start), dx: -5, y: 16 }, `${countText(gapMs)} ms`)
    )
  })
  const words = [
    ...own.map(({ fromMs, untilMs }) => {
      const from = timeText(fromMs, nowMs)
      return untilMs === null
        ? `leader since ${from}`
        : `led from ${from} to ${timeText(untilMs, nowMs)}`
    }),
    ...(server.isSilent ? ['does not answer'] : []),
    ...(server.startedMs === null || server.isSilent
      ? []
      : [`up ${spanText(nowMs - server.startedMs)}`]),
  ]
  return tag(
    'svg',
    { class: 'lane', role: 'img' },
    tag('title', {}, words.join(', ') || 'not known'),
    tag('line', { x2: '100%', y1: 12, y2: 12 }),
    server.startedMs !== null && bar('up', 6, server.startedMs),
    server.isSilent && bar('gone', 6, silentMs),
    own.map(({ fromMs, untilMs }) => bar('led', 18, fromMs, untilMs ?? nowMs)),
    labels,
  )
}

/** One line per leader change, newest first. */
export function changesOfLeader({ reigns, leader }: Shard, nowMs: number): Tree[] {
  const line = (atMs: number, ...parts: Tree[]) =>
    tag('li', {}, tag('time', {}, timeText(atMs, nowMs)), ' ', parts)
  const gap = (ms: number) => tag('strong', {}, `${countText(ms)} ms`)
  const lines = reigns.map(({ leader, fromMs, gapMs, seenBy }, at) => {
    if (gapMs !== null)
      return line(
        fromMs,
        `${leader} took over, after `,
        gap(gapMs),
        ' without a leader',
        !!seenBy && `, as ${seenBy} saw it`,
      )
    return at > 0 && line(fromMs, `${leader} took over; no running server saw the gap`)
  })
  const untilMs = reigns.at(-1)?.untilMs
  if (leader === null && untilMs)
    lines.push(line(untilMs, 'no leader since then, for ', gap(nowMs - untilMs)))
  return lines.filter(Boolean).reverse()
}

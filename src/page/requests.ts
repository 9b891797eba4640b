/** The chart of requests per second. Pure. */
import type { Period } from './history.ts'
import type { Second } from './snapshot.ts'
import { type Tree, tag } from './tree.ts'
import { counted, countText, spanText, timeText } from './words.ts'

const SERIES = [
  ['reads', 1],
  ['writes', 2],
  ['errors', 3],
] as const

export function requestsChart(all: readonly Second[], { nowMs, spanMs, fractionOf }: Period): Tree {
  const seconds = all.filter(([atS]) => 1_000 * atS >= nowMs - spanMs)
  const last = seconds.at(-1)
  if (!last) return tag('p', { class: 'dim' }, 'No server has reported request counts.')
  const most = Math.max(...seconds.flatMap((second) => second.slice(1)))
  const top = roundedUp(most)
  const xOf = ([atS]: Second) => (100 * fractionOf(1_000 * atS)).toFixed(2)
  const yOf = (count: number) => (100 - (100 * count) / top).toFixed(1)
  const lines = SERIES.slice(0, 2).map(([name, at]) => {
    const points = seconds.map((second) => `${xOf(second)},${yOf(second[at])}`)
    return tag('polyline', { class: name, points: points.join(' ') })
  })
  // A minimum height keeps one error visible among thousands of requests.
  const failed = seconds.filter((second) => second[3] > 0)
  const strokes = failed.map(
    (second) => `M${xOf(second)} 100V${yOf(Math.max(second[3], top / 10))}`,
  )
  const errors = `${counted(
    failed.reduce((sum, second) => sum + second[3], 0),
    'error',
  )} in ${spanText(spanMs)}`
  const label = { role: 'img', 'aria-label': `Up to ${countText(most)} a second` }
  return [
    tag(
      'ul',
      { class: 'legend' },
      SERIES.map(([name, at]) =>
        tag('li', { class: name }, tag('strong', {}, countText(last[at])), ` ${name}`),
      ),
      tag('li', { class: failed.length > 0 ? 'sum bad' : 'sum dim' }, errors),
    ),
    tag(
      'div',
      { class: 'chart' },
      tag(
        'div',
        { class: 'scale', 'aria-hidden': 'true' },
        [top, top / 2, 0].map((count) => tag('span', {}, countText(count))),
      ),
      tag(
        'svg',
        { viewBox: '0 0 100 100', preserveAspectRatio: 'none', ...label },
        tag('path', { class: 'grid', d: 'M0 0H100M0 50H100M0 100H100' }),
        lines,
        tag('path', { class: 'errors', d: strokes.join('') }),
      ),
      tag(
        'div',
        { class: 'axis', 'aria-hidden': 'true' },
        [1, 0.5, 0].map((back) => tag('span', {}, timeText(nowMs - back * spanMs))),
      ),
    ),
  ]
}

/** The next round number whose half is round too. */
function roundedUp(count: number): number {
  const unit = 10 ** Math.floor(Math.log10(Math.max(10, count)))
  return unit * ([1, 2, 3, 4, 6, 8].find((times) => times * unit >= count) ?? 10)
}

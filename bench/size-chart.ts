/** Renders throughput against value size as SVG: a panel for gets and a panel for sets. Pure. */
import type { RowResult } from './results.ts'
import { SIZE_ROWS } from './rows.ts'
import { LINE_HEIGHT, MARGIN, picture, text, WIDTH } from './svg.ts'

const TITLE = 'Operations per second by value size, with 50 clients (logarithmic scale)'

/** Colours that are distinct on light and dark backgrounds, and for colour-blind readers. */
const LINES = [
  { subject: 'raftcached', label: 'raftcached', colour: '#1f77e0', dash: 'none' },
  {
    subject: 'memcached',
    label: 'memcached (no disk, no replicas)',
    colour: '#8c959f',
    dash: '2 3',
  },
  { subject: 'redis', label: 'Redis (fsync always)', colour: '#d55e00', dash: '7 3' },
  { subject: 'etcd', label: 'etcd', colour: '#009e73', dash: '9 3 2 3' },
] as const

const PANELS = [
  { kind: 'read', name: 'Gets' },
  { kind: 'write', name: 'Sets' },
] as const

const AXIS_WIDTH = 60
const PANEL_WIDTH = (WIDTH - 2 * MARGIN) / PANELS.length
/** Space on each side of a panel's first and last point. */
const INSET = 24
const TOP = MARGIN + 3 * LINE_HEIGHT
const BOTTOM = TOP + 240
const SAMPLE_WIDTH = 28
const CHARACTER_WIDTH = 6.5

export function drawSizes(results: readonly RowResult[]): string {
  const charted = results.filter(({ row }) => SIZE_ROWS.some(({ name }) => name === row.name))
  const exponents = charted.flatMap(({ subjects }) =>
    subjects.map(({ median }) => Math.log10(median.rate)),
  )
  const [low, high] = [Math.floor(Math.min(3, ...exponents)), Math.ceil(Math.max(4, ...exponents))]
  const yOf = (rate: number) => BOTTOM - ((BOTTOM - TOP) * (Math.log10(rate) - low)) / (high - low)
  const ticks = Array.from({ length: high - low + 1 }, (_, at) => 10 ** (low + at))
  const panels = PANELS.flatMap(({ kind, name }, at) => {
    const left = MARGIN + at * PANEL_WIDTH + AXIS_WIDTH
    const right = MARGIN + (at + 1) * PANEL_WIDTH
    const rows = SIZE_ROWS.filter((row) => row.kind === kind)
    const xOf = (step: number) =>
      left + INSET + ((right - left - 2 * INSET) * step) / (rows.length - 1)
    const lines = LINES.flatMap((line) => {
      const points = rows.flatMap(({ name }, step) => {
        const subjects = charted.find(({ row }) => row.name === name)?.subjects
        const rate = subjects?.find(({ subject }) => subject === line.subject)?.median.rate
        return rate === undefined ? [] : [`${xOf(step).toFixed(1)},${yOf(rate).toFixed(1)}`]
      })
      return points.length === 0 ? [] : [`<polyline ${stroke(line)} points="${points.join(' ')}"/>`]
    })
    return [
      text((left + right) / 2, TOP - LINE_HEIGHT / 2, name, 'name tick'),
      ...ticks.flatMap((rate) => [
        `<path class="axis" d="M${left} ${yOf(rate).toFixed(1)}H${right}"/>`,
        text(left - 6, Math.round(yOf(rate)) + 4, rate.toLocaleString('en'), 'end'),
      ]),
      ...rows.map(({ valueBytes }, step) =>
        text(xOf(step), BOTTOM + LINE_HEIGHT, sizeOf(valueBytes), 'tick'),
      ),
      ...lines,
    ]
  })
  const legendY = BOTTOM + 2.5 * LINE_HEIGHT
  return picture(TITLE, legendY + MARGIN, [
    text(MARGIN, MARGIN + LINE_HEIGHT, TITLE, 'name'),
    ...panels,
    ...drawLegend(legendY),
  ])
}

function drawLegend(y: number): string[] {
  let x = MARGIN + AXIS_WIDTH
  return LINES.flatMap((line) => {
    const from = x
    x += 2 * SAMPLE_WIDTH + CHARACTER_WIDTH * line.label.length
    return [
      `<path ${stroke(line)} d="M${from} ${y - 4}h${SAMPLE_WIDTH}"/>`,
      text(from + SAMPLE_WIDTH + 6, y, line.label),
    ]
  })
}

function stroke({ subject, colour, dash }: (typeof LINES)[number]): string {
  const width = subject === 'raftcached' ? 3 : 2
  return `fill="none" stroke="${colour}" stroke-width="${width}" stroke-dasharray="${dash}"`
}

function sizeOf(bytes: number): string {
  return bytes < 1024 ? `${bytes} B` : `${bytes / 1024} KiB`
}

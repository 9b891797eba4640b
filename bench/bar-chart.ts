/** Renders a grouped bar chart as SVG, with an axis and a value label beside each bar. Pure. */
import { BAR_HEIGHT, LINE_HEIGHT, MARGIN, picture, text, WIDTH } from './svg.ts'

export interface Group {
  readonly name: string
  readonly bars: readonly Bar[]
}

export interface Bar {
  readonly name: string
  readonly value: number
}

const GROUP_WIDTH = 80
const NAME_WIDTH = 80
/** Space for the label of the longest bar. */
const FIGURE_WIDTH = 80
const GROUP_GAP = 10
/** Gap between the axis and its labels. */
const TICK_GAP = 16
/** Maximum number of axis ticks, excluding 0. */
const TICKS_MAX = 5

const LEFT = MARGIN + GROUP_WIDTH + NAME_WIDTH
const LENGTH = WIDTH - MARGIN - FIGURE_WIDTH - LEFT

/** @param unit The axis label. */
export function drawBars(title: string, unit: string, groups: readonly Group[]): string {
  const most = Math.max(1, ...groups.flatMap(({ bars }) => bars.map(({ value }) => value)))
  const step = stepFor(most)
  const end = Math.ceil(most / step) * step
  const xOf = (value: number) => LEFT + (LENGTH * value) / end
  const top = MARGIN + 2 * LINE_HEIGHT - BAR_HEIGHT
  let y = MARGIN + LINE_HEIGHT
  const bars: string[] = []
  for (const group of groups) {
    y += GROUP_GAP
    for (const [at, { name, value }] of group.bars.entries()) {
      y += LINE_HEIGHT
      if (at === 0) bars.push(text(MARGIN, y, group.name, 'name'))
      const width = Math.max(1, xOf(value) - LEFT)
      bars.push(
        text(MARGIN + GROUP_WIDTH, y, name),
        `<rect class="own" x="${LEFT}" y="${y - BAR_HEIGHT + 3}" width="${width.toFixed(1)}" height="${BAR_HEIGHT}"/>`,
        text(xOf(value) + 6, y, figure(value)),
      )
    }
  }
  const bottom = y + GROUP_GAP
  const ticks = Array.from({ length: end / step + 1 }, (_, at) => at * step)
  const axis = ticks.flatMap((value) => [
    `<line class="axis" x1="${xOf(value).toFixed(1)}" x2="${xOf(value).toFixed(1)}" y1="${top}" y2="${bottom}"/>`,
    text(xOf(value), bottom + TICK_GAP, figure(value), 'tick'),
  ])
  const unitY = bottom + TICK_GAP + LINE_HEIGHT
  return picture(title, unitY + MARGIN, [
    text(MARGIN, MARGIN + LINE_HEIGHT, title, 'name'),
    ...axis,
    text(LEFT + LENGTH / 2, unitY, unit, 'tick'),
    ...bars,
  ])
}

/** Returns the tick interval: 1, 2 or 5 times a power of ten. */
function stepFor(most: number): number {
  const power = 10 ** Math.floor(Math.log10(most / TICKS_MAX))
  const factor = [1, 2, 5].find((factor) => factor * power * TICKS_MAX >= most) ?? 10
  return Math.max(1, factor * power)
}

function figure(value: number): string {
  return Math.round(value).toLocaleString('en')
}

/** Renders the time of each page relative to memcached as SVG, with a panel for each store. Pure. */
import { BAR_HEIGHT, LINE_HEIGHT, MARGIN, picture, text, WIDTH } from '../svg.ts'

export interface ChartRow {
  readonly title: string
  /** The median at each store. memcached comes first. */
  readonly timesMs: readonly number[]
}

const TITLE_WIDTH = 260
const TOP = MARGIN + 5 * LINE_HEIGHT
/** The bar of this ratio, or of its inverse, reaches the edge of its panel. */
const RATIO_MAX = 12
const GAP = 4
const FASTER = '#1f77e0'
const SLOWER = '#d55e00'

/** @param names The stores beside memcached. */
export function drawPages(names: readonly string[], rows: readonly ChartRow[]): string {
  const title =
    "Time of a page divided by memcached's: left is faster, right is slower (logarithmic scale)"
  const panelWidth = (WIDTH - TITLE_WIDTH - MARGIN) / names.length
  const bottom = TOP + rows.length * LINE_HEIGHT
  const axisOf = (panel: number): number => TITLE_WIDTH + (panel + 0.5) * panelWidth
  const headings = names.flatMap((name, panel) => [
    ...name
      .split(/, | (?=with)/)
      .map((words, line) =>
        text(axisOf(panel), MARGIN + (line + 2.5) * LINE_HEIGHT, words, 'tick'),
      ),
    `<path class="axis" d="M${axisOf(panel).toFixed(1)} ${TOP}V${bottom + GAP}"/>`,
  ])
  const lines = rows.flatMap(({ title, timesMs: [baseMs = 1, ...timesMs] }, row) => {
    const y = TOP + (row + 1) * LINE_HEIGHT
    const bars = timesMs.flatMap((ms, panel) => drawBar(ms / baseMs, axisOf(panel), y, panelWidth))
    return [text(MARGIN, y, title), ...bars]
  })
  const heading = text(MARGIN, MARGIN + LINE_HEIGHT, title, 'name')
  return picture(title, bottom + MARGIN, [heading, ...headings, ...lines])
}

/** The bar and its figure are on opposite sides of the axis. */
function drawBar(ratio: number, axis: number, y: number, panelWidth: number): string[] {
  const length = (Math.min(1, Math.abs(Math.log(ratio)) / Math.log(RATIO_MAX)) * panelWidth) / 2
  const isFaster = ratio < 1
  const left = isFaster ? axis - length : axis
  return [
    `<rect x="${left.toFixed(1)}" y="${y - BAR_HEIGHT + 2}" width="${length.toFixed(1)}" height="${BAR_HEIGHT}" fill="${isFaster ? FASTER : SLOWER}"/>`,
    isFaster ? text(axis + GAP, y, ratio.toFixed(1)) : text(axis - GAP, y, ratio.toFixed(1), 'end'),
  ]
}

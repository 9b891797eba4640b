/** The hit rate, evictions and latencies. Pure. */
import type { CacheFigures } from './snapshot.ts'
import { type Tree, tag } from './tree.ts'
import { countText } from './words.ts'

export function cacheFigures(cache: CacheFigures | null | undefined): Tree {
  const { hitRate = null, evictionsPerSecond = null, readMs = null, writeMs = null } = cache ?? {}
  const figure = (title: string, value: number | null, unit: string) =>
    tag(
      'div',
      { 'data-key': title },
      tag('dt', {}, title),
      tag('dd', {}, value === null ? '–' : `${numberText(value)}${unit}`),
    )
  return [
    figure('Hit rate', hitRate === null ? null : 100 * hitRate, ' %'),
    figure('Evictions', evictionsPerSecond, '/s'),
    figure('Read latency', readMs, ' ms'),
    figure('Write latency', writeMs, ' ms'),
  ]
}

function numberText(value: number): string {
  return value > 0 && value < 100 ? value.toFixed(1) : countText(value)
}

/**
 * The hit rate, evictions and latencies. Pure. The servers measure the latencies, without the
 * client's network; that of a read is the wait for the leader's confirmation.
 */
import type { CacheFigures } from './snapshot.ts'
import { type Tree, tag } from './tree.ts'
import { countText } from './words.ts'

export function cacheFigures(cache: CacheFigures | null): Tree {
  const { hitRate = null, evictionsPerSecond = null, readMs = null, writeMs = null } = cache ?? {}
  const entry = (title: string, text: string) =>
    tag('div', { 'data-key': title }, tag('dt', {}, title), tag('dd', {}, text))
  const figure = (title: string, value: number | null, unit: string) =>
    entry(title, value === null ? '–' : `${numberText(value)}${unit}`)
  const latency = (title: string, ms: number | null) =>
    ms !== null && ms < 0.1 ? entry(title, '< 0.1 ms') : figure(title, ms, ' ms')
  return [
    figure('Hit rate', hitRate === null ? null : 100 * hitRate, ' %'),
    figure('Evictions', evictionsPerSecond, '/s'),
    latency('Read latency', readMs),
    latency('Write latency', writeMs),
  ]
}

function numberText(value: number): string {
  return value > 0 && value < 100 ? value.toFixed(1) : countText(value)
}

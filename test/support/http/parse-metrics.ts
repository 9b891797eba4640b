/** A strict parser for the Prometheus text format. */

export interface ParsedMetric {
  readonly type: string
  readonly help: string
  /** Keyed by name and labels, such as `up{job="a"}`. */
  readonly samples: Map<string, number>
}

const SAMPLE =
  /^([a-z_:][\w:]*)(\{[a-z_]\w*="(?:[^"\\\n]|\\[\\"n])*"(?:,[a-z_]\w*="(?:[^"\\\n]|\\[\\"n])*")*\})? (\S+)$/i
const HISTOGRAM_PARTS = /_(bucket|sum|count)$/

/** @throws Error with the invalid line. */
export function parseMetrics(text: string): Map<string, ParsedMetric> {
  const metrics = new Map<string, ParsedMetric>()
  if (!text.endsWith('\n')) throw new Error('the last line does not end')
  const lines = text.slice(0, -1).split('\n')
  let [name, help]: (string | undefined)[] = []
  for (const line of lines) {
    const refuse = (why: string) => new Error(`${why}: ${line}`)
    const [, word, about = '', rest = ''] = /^# (HELP|TYPE) (\S+) (.+)$/.exec(line) ?? []
    if (word === 'HELP') {
      if (metrics.has(about)) throw refuse('a second block')
      ;[name, help] = [about, rest]
    } else if (word === 'TYPE') {
      if (about !== name || help === undefined) throw refuse('no HELP before it')
      metrics.set(about, { type: rest, help, samples: new Map() })
      help = undefined
    } else {
      const [, full = '', labels = '', value = ''] = SAMPLE.exec(line) ?? []
      const metric = metrics.get(name ?? '')
      const isPart = metric?.type === 'histogram' && HISTOGRAM_PARTS.test(full)
      const own = isPart ? full.replace(HISTOGRAM_PARTS, '') : full
      if (!metric || own !== name) throw refuse('outside its block')
      const number = Number(value.replace('Inf', 'Infinity'))
      if (Number.isNaN(number)) throw refuse('not a number')
      if (metric.samples.has(full + labels)) throw refuse('duplicate sample')
      metric.samples.set(full + labels, number)
    }
  }
  for (const [name, { type, samples }] of metrics) {
    if (samples.size === 0) throw new Error(`${name} has no samples`)
    if (type === 'histogram') checkHistogram(name, samples)
  }
  return metrics
}

function checkHistogram(name: string, samples: ReadonlyMap<string, number>): void {
  const buckets = [...samples].filter(([sample]) => sample.startsWith(`${name}_bucket{le="`))
  const counts = buckets.map(([, count]) => count)
  const bounds = buckets.map(([sample]) =>
    Number(/"(.+)"/.exec(sample)?.[1]?.replace('+Inf', 'Infinity')),
  )
  const rises = (numbers: readonly number[]) =>
    numbers.every((n, at) => n >= (numbers[at - 1] ?? 0))
  const isWhole = bounds.at(-1) === Infinity && counts.at(-1) === samples.get(`${name}_count`)
  if (!rises(bounds) || !rises(counts) || !isWhole || !samples.has(`${name}_sum`)) {
    throw new Error(`${name} is not a valid histogram`)
  }
}

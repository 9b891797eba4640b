/**
 * Writes Prometheus' text format, version 0.0.4. Pure.
 *
 * Source: prometheus.io/docs/instrumenting/exposition_formats.
 */
import type { Durations } from '../io/durations.ts'

export type Labels = Readonly<Record<string, string>>
export type MetricSample = readonly [labels: Labels, value: number]

export class Exposition {
  #text = ''

  get text(): string {
    return this.#text
  }

  /** An undefined value omits the metric. */
  gauge(name: string, help: string, value: number | boolean | undefined): void {
    if (value !== undefined) this.add('gauge', name, help, [[{}, Number(value)]])
  }

  /** An undefined value omits the metric. */
  counter(name: string, help: string, value: number | undefined): void {
    if (value !== undefined) this.add('counter', name, help, [[{}, value]])
  }

  /** A metric without samples is omitted. */
  add(
    type: 'gauge' | 'counter',
    name: string,
    help: string,
    samples: readonly MetricSample[],
  ): void {
    if (samples.length === 0) return
    this.#begin(type, name, help)
    for (const [labels, value] of samples) this.#line(name, labels, value)
  }

  histogram(name: string, help: string, durations: Durations): void {
    this.#begin('histogram', name, help)
    let total = 0
    for (const { boundS, count } of durations.upTo()) {
      this.#line(`${name}_bucket`, { le: numberText(boundS) }, count)
      total = count
    }
    this.#line(`${name}_sum`, {}, durations.sumS)
    this.#line(`${name}_count`, {}, total)
  }

  #begin(type: string, name: string, help: string): void {
    const escaped = help.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')
    this.#text += `# HELP ${name} ${escaped}\n# TYPE ${name} ${type}\n`
  }

  #line(name: string, labels: Labels, value: number): void {
    const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escapeLabel(text)}"`)
    const set = pairs.length === 0 ? '' : `{${pairs.join()}}`
    this.#text += `${name}${set} ${numberText(value)}\n`
  }
}

function escapeLabel(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
}

function numberText(value: number): string {
  if (Number.isFinite(value) || Number.isNaN(value)) return String(value)
  return value > 0 ? '+Inf' : '-Inf'
}

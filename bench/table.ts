/** Formats the results as a table with one line per row and system. Pure. */
import { cpuOf, type RowResult, ratioTo, type SubjectResult } from './results.ts'

const TITLES = [
  '',
  '',
  'ops/s',
  'ours is',
  'p50 ms',
  'p99 ms',
  'p99.9 ms',
  'CPU s/100k ops',
  'in all',
  'ours takes',
  'load',
  'others',
  'MiB',
  'disk B/write',
  'syncs/write',
  'wire B/op',
  'lag MiB',
] as const

export const LEGEND = [
  "ours is    raftcached's throughput relative to this system's, median over the rounds",
  'CPU        per process (leader or master, followers or replicas, load balancer), and in total',
  "ours takes raftcached's CPU time per operation relative to this system's, median over the rounds",
  "load       the load generator's use of one core",
  'others     background use of all cores, including the kernel and idle systems',
  'MiB        resident memory of all processes of the system',
  'disk       bytes written to disk per write, counted for the whole machine',
  'syncs      log syncs per write, empty if unknown; traced systems run at full speed even in half rows',
  'wire       loopback bytes per operation, counted for the whole machine',
  "lag        the writes that Redis's slower replica still lacked at the end of a measurement",
].join('\n')

export function describeResults(results: readonly RowResult[]): string {
  const lines = results.flatMap((result) =>
    result.subjects.map((each, at) => [at === 0 ? result.row.name : '', ...cells(result, each)]),
  )
  return alignRight([TITLES, ...lines])
}

function cells(result: RowResult, { subject, median }: SubjectResult): string[] {
  const isOwn = subject === 'raftcached'
  const resident = median.processes.reduce((sum, each) => sum + each.residentBytes, 0)
  return [
    subject,
    count(median.rate),
    isOwn ? '' : times(ratioTo(result, subject)),
    ...[median.p50Ms, median.p99Ms, median.p999Ms].map((ms) => ms.toFixed(ms < 10 ? 3 : 1)),
    median.processes.map(({ cpuS }) => cpuS.toFixed(2)).join(' '),
    cpuOf(median).toFixed(2),
    isOwn ? '' : times(ratioTo(result, subject, cpuOf)),
    percent(median.generatorShare),
    percent(median.othersShare),
    count(resident / 2 ** 20),
    median.diskBytesPerWrite === null ? '' : count(median.diskBytesPerWrite),
    median.syncsPerWrite?.toFixed(3) ?? '',
    count(median.wireBytesPerOperation),
    median.lagBytes === null ? '' : (median.lagBytes / 2 ** 20).toFixed(1),
  ]
}

/** Left-aligns the first two columns and right-aligns the rest. */
export function alignRight(rows: readonly (readonly string[])[]): string {
  const widths: number[] = []
  for (const row of rows) {
    for (const [at, cell] of row.entries()) widths[at] = Math.max(widths[at] ?? 0, cell.length)
  }
  const pad = (cell: string, at: number) =>
    at < 2 ? cell.padEnd(widths[at] ?? 0) : cell.padStart(widths[at] ?? 0)
  return rows.map((row) => `${row.map(pad).join('  ').trimEnd()}\n`).join('')
}

/** The first row has the titles. */
export function markdownTable([titles = [], ...rows]: readonly (readonly string[])[]): string {
  const lineOf = (row: readonly string[]) => `| ${row.join(' | ')} |`
  return [lineOf(titles), `${'|---'.repeat(titles.length)}|`, ...rows.map(lineOf)].join('\n')
}

function count(value: number): string {
  return Math.round(value).toLocaleString('en')
}

function times(ratio: number | null): string {
  // The library runs in the load generator, and has no CPU time of its own to divide by.
  return ratio === null || !Number.isFinite(ratio) ? '' : `${ratio.toFixed(2)} x`
}

function percent(share: number): string {
  return `${Math.round(100 * share)} %`
}

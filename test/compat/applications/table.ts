/** What the users have seen, in Markdown. */
import { APPLICATIONS } from './applications.ts'
import type { Death } from './deaths.ts'
import type { Column } from './site.ts'
import { type Outcome, STEPS, type Step } from './steps.ts'
import type { Experience } from './users.ts'

const LEGEND =
  'The counts and the longest wait, for a page or a new login, are those of the browsing user.'

export interface Cell extends Experience, Outcome {
  readonly column: Column
  readonly step: Step
}

export function formatTable(columns: readonly Column[], cells: readonly Cell[]): string {
  const header = ['Application', 'Step', ...columns.map(({ title }) => title)]
  const rows: string[][] = []
  for (const application of APPLICATIONS) {
    for (const step of STEPS) {
      const row = cells.filter((cell) => cell.application === application && cell.step === step)
      const texts = columns.map((column) => formatCell(row.find((cell) => cell.column === column)))
      rows.push([application.name, step.name, ...texts])
    }
  }
  return `${markdownOf(header, rows)}\n\n${LEGEND}`
}

export function formatDeaths(deaths: readonly Death[]): string {
  const names = APPLICATIONS.map(({ name }) => name)
  const header = ['Death', 'Leader', 'Wait for calm', 'Still backed off', 'Faults before', ...names]
  const rows = deaths.map(({ leader, atMs, waitedMs, patient, experiences }, at) => {
    const before = experiences.flatMap(({ browsing }) => browsing.filter(({ toMs }) => toMs < atMs))
    return [
      `${at + 1}`,
      leader.name,
      `${waitedMs / 1000} s`,
      patient.map(({ name }) => name).join(', ') || 'none',
      `${before.filter(({ result }) => result !== 'good').length}`,
      ...experiences.map((each) =>
        formatCell({ ...each, browsing: each.browsing.filter(({ toMs }) => toMs >= atMs) }),
      ),
    ]
  })
  const waitCount = deaths.filter(({ waitedMs }) => waitedMs > 0).length
  const waits = `${waitCount} of ${deaths.length} deaths had to wait because a member had backed off.`
  return `${markdownOf(header, rows)}\n\n${LEGEND} They start at the death.\n${waits}`
}

function markdownOf(header: readonly string[], rows: readonly string[][]): string {
  return [header, header.map(() => '---'), ...rows]
    .map((row) => `| ${row.join(' | ')} |`)
    .join('\n')
}

function formatCell(cell: (Experience & Outcome) | undefined): string {
  if (!cell) return '–'
  const { application, browsing, idle, revoked } = cell
  const phrases: string[] = []
  for (const fault of ['error page', 'logout', 'failed login']) {
    const count = browsing.filter(({ result }) => result === fault).length
    if (count > 0) phrases.push(`${count} ${fault}${count > 1 ? 's' : ''}`)
  }
  if (idle.result !== 'good') phrases.push(`${idle.result} of the idle user`)
  if (revoked?.application === application && revoked.isValid) phrases.push('revoked session works')
  const longestMs = Math.max(...browsing.map(({ fromMs, toMs }) => toMs - fromMs))
  return `${phrases.join(', ') || 'nothing'} (${(longestMs / 1000).toFixed(1)} s)`
}

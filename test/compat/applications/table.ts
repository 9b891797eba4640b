/** What the users have seen, in Markdown. */
import { APPLICATIONS } from './applications.ts'
import type { Column } from './site.ts'
import { type Outcome, STEPS, type Step } from './steps.ts'
import type { Experience } from './users.ts'

export interface Cell extends Experience, Outcome {
  readonly column: Column
  readonly step: Step
}

export function formatTable(columns: readonly Column[], cells: readonly Cell[]): string {
  const header = ['Application', 'Step', ...columns.map(({ title }) => title)]
  const rows = [header, header.map(() => '---')]
  for (const application of APPLICATIONS) {
    for (const step of STEPS) {
      const row = cells.filter((cell) => cell.application === application && cell.step === step)
      const texts = columns.map((column) => formatCell(row.find((cell) => cell.column === column)))
      rows.push([application.name, step.name, ...texts])
    }
  }
  const lines = rows.map((row) => `| ${row.join(' | ')} |`)
  return `${lines.join('\n')}\n\nThe counts and the longest wait, for a page or a new login, are those of the browsing user.`
}

function formatCell(cell: Cell | undefined): string {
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

/**
 * Parses the Test Anything Protocol as Perl's Test::More writes it: the plan and the top-level
 * subtests. Other lines are ignored, so a program may print anything.
 */

export interface Subtest {
  readonly number: number
  /** Empty if unnamed. */
  readonly name: string
  readonly isOk: boolean
  /** Skipped by the program, which counts it as passed. */
  readonly isSkipped: boolean
  /** Diagnostic lines. */
  readonly details: readonly string[]
}

export interface TestResult {
  /** null if the program ended before printing its plan. */
  readonly planned: number | null
  /** The reason if the program skips all subtests, or null. */
  readonly skippedWhy: string | null
  readonly subtests: readonly Subtest[]
}

const SUBTEST = /^(not )?ok(?: +(\d+))?(?: +-)?(?: +(.*))?$/
const PLAN = /^1\.\.(\d+)(?: *# *skip\S* *(.*))?$/i
const DIRECTIVE = /^(.*?)(?:^| )# *(todo|skip)\b/i

export function parseTap(lines: Iterable<string>): TestResult {
  let planned: number | null = null
  let skippedWhy: string | null = null
  const subtests: Subtest[] = []
  let details: string[] = []
  for (const line of lines) {
    const plan = PLAN.exec(line)
    const subtest = SUBTEST.exec(line)
    if (plan) {
      planned = Number(plan[1])
      if (plan[2] !== undefined) skippedWhy = plan[2]
    } else if (subtest) {
      const [, not, number, text = ''] = subtest
      const [, name = text, directive] = DIRECTIVE.exec(text) ?? []
      details = []
      subtests.push({
        number: number === undefined ? subtests.length + 1 : Number(number),
        name: name.replaceAll('\\#', '#'),
        isOk: !not || directive !== undefined,
        isSkipped: directive?.toLowerCase() === 'skip',
        details,
      })
    } else if (line.startsWith('#')) {
      details.push(line.replace(/^#\s*/, ''))
    }
  }
  return { planned, skippedWhy, subtests }
}

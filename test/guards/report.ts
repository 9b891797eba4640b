/** Prints the progress of a run and its results. Stryker loads this module as a plugin. */
import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import type { MutantResult } from '@stryker-mutator/api/core'
import { declareFactoryPlugin, PluginKind } from '@stryker-mutator/api/plugin'
import type { Reporter } from '@stryker-mutator/api/report'

export type Result = Pick<MutantResult, 'fileName' | 'location' | 'replacement' | 'status'>

const CODE_LENGTH_MAX = 80
const VERDICTS: Partial<Record<Result['status'], string>> = {
  Killed: 'noticed',
  RuntimeError: 'noticed',
  Timeout: 'timed out',
  Survived: 'unnoticed',
  NoCoverage: 'not reached',
}

export const strykerPlugins = [declareFactoryPlugin(PluginKind.Reporter, 'guards', createReporter)]

function createReporter(): Reporter {
  const sources = new Map<string, string>()
  const describe = (result: Result): string =>
    describeResult(result, sources.get(result.fileName) ?? '')
  let [doneCount, totalCount] = [0, 0]
  const unnoticed: Result[] = []
  return {
    onMutationTestingPlanReady({ mutantPlans }) {
      totalCount = mutantPlans.length
      for (const file of new Set(mutantPlans.map(({ mutant }) => mutant.fileName)))
        sources.set(file, readFileSync(file, 'utf8'))
    },
    onMutantTested(result) {
      console.error(`[${++doneCount}/${totalCount}] ${describe(result)}`)
      if (isUnnoticed(result)) unnoticed.push(result)
    },
    onMutationTestReportReady() {
      for (const result of unnoticed.sort(byPosition)) console.log(describe(result))
    },
  }
}

function byPosition(a: Result, b: Result): number {
  return a.fileName.localeCompare(b.fileName) || a.location.start.line - b.location.start.line
}

function isUnnoticed({ status }: Result): boolean {
  return status === 'Survived' || status === 'NoCoverage'
}

/** @param source The text of the result's file. */
export function describeResult(result: Result, source: string): string {
  const { start, end } = result.location
  const lines = source.split('\n').slice(start.line - 1, end.line)
  lines.push(lines.pop()?.slice(0, end.column - 1) ?? '')
  const code = lines
    .join(' ')
    .slice(start.column - 1)
    .replace(/\s+/g, ' ')
  const shown = code.length > CODE_LENGTH_MAX ? `${code.slice(0, CODE_LENGTH_MAX - 1)}…` : code
  const change = result.replacement === ';' ? 'removed' : result.replacement
  const where = `${relative('.', result.fileName)}:${start.line}:${start.column}`
  return `${where} ${VERDICTS[result.status] ?? result.status}: ${shown} -> ${change}`
}

/** A table with a row for each file, and their sum. */
export function describeCounts(results: readonly Result[]): string {
  const rowOf = (name: string, some: readonly Result[]): string => {
    const unnoticedCount = some.filter(isUnnoticed).length
    const timeoutCount = some.filter(({ status }) => status === 'Timeout').length
    const noticedCount = some.length - unnoticedCount - timeoutCount
    return lineOf([some.length, noticedCount, timeoutCount, unnoticedCount], name)
  }
  const files = [...new Set(results.map(({ fileName }) => fileName))].sort()
  const rows = files.map((file) =>
    rowOf(
      relative('.', file),
      results.filter(({ fileName }) => fileName === file),
    ),
  )
  const heading = lineOf(['guards', 'noticed', 'timed out', 'unnoticed'], 'file')
  return [heading, ...rows, rowOf('total', results)].join('\n')
}

function lineOf(cells: readonly (number | string)[], name: string): string {
  return [...cells.map((cell) => String(cell).padStart(9)), name].join('  ')
}

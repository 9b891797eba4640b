/**
 * Joins the rows of a survey that differ only by a user, so that a table has one line and the takeover one
 * question for all of them. Pure.
 */
import { textOf } from '../../protocol/latin1.ts'
import { counted, listed } from '../../protocol/words.ts'
import type { SurveyedPrefix } from './key-groups.ts'

/** How many groups a message names. */
const NAMED_MAX = 5
/** From so many different words in one position on, the words are taken for the names of users. */
const USER_NAMES_MIN = 4
const SEPARATORS = /([:/|#]+)/
/** A number, or the local part of an e-mail address. */
const USER = /^[^@]+(?=@)|\d+/g

export interface RowGroup<Row> {
  /** A latin1 string, in which `*` stands for the part that differs. */
  readonly name: string
  readonly rows: readonly Row[]
}

/** @returns the groups in the order of their first rows. Recognized keys stay apart. */
export function groupByUser<Row extends SurveyedPrefix>(rows: readonly Row[]): RowGroup<Row>[] {
  const namesOfRows = rows.map((row) => (row.known ? [] : generalNamesOf(row)))
  const counts = new Map<string, number>()
  for (const name of namesOfRows.flat()) counts.set(name, (counts.get(name) ?? 0) + 1)
  const groups = Map.groupBy(rows, (row, at) => {
    const [numbered = '', ...worded] = namesOfRows[at] ?? []
    return (
      worded.find((each) => (counts.get(each) ?? 0) >= USER_NAMES_MIN) ??
      ((counts.get(numbered) ?? 0) > 1 ? numbered : nameOf(row))
    )
  })
  return [...groups].map(([name, members]) => ({
    name: members.length > 1 ? name : nameOf(members[0] as Row),
    rows: members,
  }))
}

function nameOf({ prefix, form }: SurveyedPrefix): string {
  return form ?? prefix
}

/** The name without its numbers, and then that name without each of its words but the last. */
function generalNamesOf(row: SurveyedPrefix): string[] {
  const id = nameOf(row).slice(row.prefix.length)
  const parts = row.prefix.split(SEPARATORS).map((part) => part.replace(USER, '*'))
  const last = parts.findLastIndex((part) => /[A-Za-z]/.test(part))
  const worded = parts.flatMap((part, at) =>
    at < last && /[A-Za-z]/.test(part) ? parts.with(at, '*').join('') : [],
  )
  return [parts.join(''), ...new Set(worded)].map((name) => name + id)
}

/** Such as `12 keys (a: and b:{hex:32})`. */
export function describeKeys(rows: readonly SurveyedPrefix[]): string {
  return `${counted(sumOf(rows, 'items'), 'key')} (${describeNames(rows)})`
}

export function describeNames(rows: readonly SurveyedPrefix[]): string {
  const groups = groupByUser(rows)
  const names = groups
    .slice(0, NAMED_MAX)
    .map(({ name }) => textOf(name) || 'without a common prefix')
  return listed([
    ...names,
    ...(groups.length > NAMED_MAX ? [`${groups.length - NAMED_MAX} more`] : []),
  ])
}

export function sumOf(
  rows: readonly SurveyedPrefix[],
  field: 'items' | 'bytes' | 'itemsWithoutExpiry',
): number {
  return rows.reduce((sum, row) => sum + row[field], 0)
}

/** Reads and edits a file such as serve.env, by the rules of `EnvironmentFile=` in systemd.exec(5). Pure. */

import type { Variables } from './parser.ts'

/** Before this version of systemd, a backslash continues a comment on the next line. */
const SINGLE_LINE_COMMENTS_SINCE = 254

const COMMENT = String.raw`[#;][^\r\n]*`
const CONTINUED_COMMENT = String.raw`[#;](?:\\.?|[^\\\r\n])*`
/** A quotation mark that is never closed extends to the end of the file. */
const QUOTED = String.raw`'[^']*'?|"(?:\\.?|[^\\"])*"?`
/** Quotation marks count only before the first other character of a value. */
const VALUE = String.raw`((?:[ \t]|${QUOTED})*)((?:\\.?|[^\\\r\n])*)`
const ASSIGNMENT = String.raw`([^ \t\r\n][^=\r\n]*)(?:=${VALUE})?`

interface Assignment {
  readonly name: string
  readonly value: string
  readonly start: number
  readonly end: number
}

export function parseEnvironmentFile(text: string, systemdVersion: number): Variables {
  return Object.fromEntries(
    assignmentsIn(text, systemdVersion).map(({ name, value }) => [name, value]),
  )
}

/**
 * Replaces the assignments of these variables, or appends new ones. null removes a variable. All other text stays.
 * @throws Error if systemd would not find an appended line.
 */
export function withVariables(
  before: string,
  systemdVersion: number,
  variables: Readonly<Record<string, string | null | undefined>>,
): string {
  let text = before
  for (const [name, value = ''] of Object.entries(variables)) {
    const found = assignmentsIn(text, systemdVersion).filter((each) => each.name === name)
    if (value === null) {
      for (const { start, end } of found.toReversed())
        text = text.slice(0, start) + text.slice(end).replace(/^\r?\n/, '')
      continue
    }
    const word = /^[\w:.,/-]*$/.test(value) ? value : `"${value.replace(/[\\"$`]/g, '\\$&')}"`
    for (const { start, end } of found.toReversed()) {
      text = `${text.slice(0, start)}${name}=${word}${text.slice(end)}`
    }
    if (found.length === 0) text = `${withLastLineEnded(text)}${name}=${word}\n`
    if (parseEnvironmentFile(text, systemdVersion)[name] === value) continue
    const last = assignmentsIn(text, systemdVersion).at(-1)?.name ?? 'a line'
    throw new Error(`a quotation mark in ${last} is never closed: close or remove the mark`)
  }
  return text
}

function withLastLineEnded(text: string): string {
  const ended = /(^|\n)$/.test(text) ? text : `${text}\n`
  return ended.endsWith('\\\n') ? `${ended}\n` : ended
}

function assignmentsIn(text: string, systemdVersion: number): Assignment[] {
  const comment = systemdVersion < SINGLE_LINE_COMMENTS_SINCE ? CONTINUED_COMMENT : COMMENT
  return [...text.matchAll(new RegExp(`${comment}|${ASSIGNMENT}`, 'gs'))].flatMap((match) => {
    const [whole, key = '', quoted, rest = ''] = match
    const [, name] = /^([A-Za-z_]\w*)[ \t]*$/.exec(key) ?? []
    if (name === undefined || quoted === undefined) return []
    const value = quotedValue(quoted) + unquotedValue(rest)
    return { name, value, start: match.index, end: match.index + whole.length }
  })
}

function quotedValue(text: string): string {
  const parts = [...text.matchAll(/'([^']*)'?|"((?:\\.?|[^\\"])*)"?/gs)]
  return parts
    .map(([, single, double = '']) => single ?? double.replace(/\\(?:([\\"$`])|\n|$)/g, '$1'))
    .join('')
}

function unquotedValue(text: string): string {
  return text.replace(/\\(?:[\r\n]|(.)|$)|[ \t]+$/gs, '$1')
}

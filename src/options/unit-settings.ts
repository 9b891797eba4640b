/**
 * Finds the lines of a unit's environment file that never reach its process. Pure.
 *
 * systemd skips a line that it does not understand, and a whole file that is not UTF-8. This module
 * therefore reads what the author meant, and environment-file.ts reads what systemd does.
 */
import type { Variables } from './parser.ts'
import { SERVICE_COMMANDS } from './row.ts'
import { optionsOf, VARIABLE_PREFIX } from './table.ts'

export interface WrittenSetting {
  readonly lineNumber: number
  /** The variable that the author meant; null if the line has a command-line option. */
  readonly name: string | null
  /** Without quotation marks and a comment. */
  readonly value: string
  readonly isWellFormed: boolean
}

const LOOSE_ASSIGNMENT = /^[^\w#;]*(?:(?:export|set)\s+|Environment="?)?(\w[\w-]*)\s*[=:\s](.*)/

export function writtenSettings(text: string): WrittenSetting[] {
  const known = new Set(SERVICE_COMMANDS.flatMap(optionsOf).map(({ variable }) => variable))
  // Without its zero bytes, UTF-16 is readable enough.
  const lines = text.replaceAll('\0', '').split(/\r*\n|\r/)
  return lines.flatMap((line, at): WrittenSetting[] => {
    if (/^[^#;]*\\$/.test(lines[at - 1] ?? '')) return []
    const lineNumber = at + 1
    if (/^\s*--?[a-z]/i.test(line))
      return [{ lineNumber, name: null, value: line, isWellFormed: false }]
    const [, word = '', rest = ''] = LOOSE_ASSIGNMENT.exec(line) ?? []
    const name =
      VARIABLE_PREFIX +
      word
        .toUpperCase()
        .replaceAll('-', '_')
        .replace(/^(RAFT_?|MEM)[A-Z]*_/, '')
    if (!/^raft/i.test(word) && !known.has(name)) return []
    const isWellFormed = new RegExp(`^[ \\t]*${name}[ \\t]*=`).test(line)
    return [{ lineNumber, name, value: bareValue(rest), isWellFormed }]
  })
}

export function bareValue(text: string): string {
  return text.replace(/(^|\s)#.*|#\s.*/, '').replace(/^[\s"'“”]+|[\s"'“”]+$/g, '')
}

/** No warning quotes a value. @param received The variables of the process. */
export function lostLineWarnings(
  path: string,
  settings: readonly WrittenSetting[],
  received: Variables,
): string[] {
  const whyLost = ({ name, value, isWellFormed }: WrittenSetting): string | null => {
    if (name === null) return `write the option as a variable, ${VARIABLE_PREFIX}NAME=VALUE`
    if (!isWellFormed)
      return `write ${name}=VALUE with nothing before the name, not even export or a byte order mark`
    const last = settings.findLast((each) => each.name === name && each.isWellFormed)
    if (last && last.value !== value)
      return `line ${last.lineNumber} sets ${name} again, so make one line of the two`
    if (received[name] !== undefined) return null
    return `systemd has not read ${name}, so look for an unclosed quotation mark, a backslash, or text that is not UTF-8`
  }
  return settings.flatMap((setting) => {
    const why = setting.value && whyLost(setting)
    return why ? `${path}: line ${setting.lineNumber} has no effect: ${why}` : []
  })
}

/** Detects invisible characters in a typed line, as in text copied from a web page. Pure. */
import { printableMessage } from '../../src/protocol/printable.ts'
import { paramsOf, parseInvocation } from './parse.ts'
import { WORDS } from './session.ts'

const INVISIBLE = /(?![ \t])[\p{Z}\p{Cc}\p{Default_Ignorable_Code_Point}]/u

/**
 * Checks the keys of a line, or the whole line if it is not a valid command. Values are exempt.
 * @returns a warning that names the character, or null.
 */
export function invisibleWarning(line: string): string | null {
  if (!INVISIBLE.test(line)) return null
  const keys = keysOf(line)
  // Joiners in emoji and in some scripts are visible; printableMessage leaves those as they are.
  const text = (keys ?? [line]).find(
    (each) => /\p{Z}(?<! )/u.test(each) || printableMessage(each) !== each,
  )
  const code = INVISIBLE.exec(text ?? '')?.[0].codePointAt(0)
  if (code === undefined) return null
  const name = `U+${code.toString(16).toUpperCase().padStart(4, '0')}`
  return keys
    ? `a key contains the invisible character ${name}, which makes it a different key`
    : `the line contains the invisible character ${name}, which does not separate words`
}

function keysOf(line: string): string[] | null {
  try {
    const call = parseInvocation(line, WORDS)
    const [param] = call ? paramsOf(call.command) : []
    if (!call || param?.name !== 'key') return []
    return call.args.slice(0, param.isMany ? undefined : 1).map(String)
  } catch {
    return null
  }
}

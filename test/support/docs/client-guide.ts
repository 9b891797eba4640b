/** Writes the table of client settings into the examples of docs/guides/connect-a-client.md. */
import { CLIENT_SETTINGS } from '../../../src/protocol/programs/client-settings.ts'

/** A program's lines follow the comment `Timeouts for NAME`, up to a blank or less indented line. */
export function withClientSettings(guide: string): string {
  return CLIENT_SETTINGS.reduce((page, { software, lines }) => {
    const passage = new RegExp(`^(( *)\\S+ Timeouts for ${software}\\n)(?:\\2[^\`\\n].*\\n)*`, 'm')
    if (!passage.test(page)) throw new Error(`the guide has no comment "Timeouts for ${software}"`)
    return page.replace(
      passage,
      (_, comment, indent) => comment + lines.map((line) => `${indent}${line}\n`).join(''),
    )
  }, guide)
}

/** Reads the fields of an interface or an object literal, with their comments, from formatted source. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../root.ts'

export interface SourceField {
  readonly name: string
  readonly comment: string | undefined
  readonly isOptional: boolean
}

const FIELD = /^(?: {2}\/\*\*((?:(?!\*\/).)*)\*\/\n)? {2}(?:readonly )?(\w+)(\?)?:/gms

export function sourceFields(path: string, declaration: string): SourceField[] {
  const source = readFileSync(join(ROOT, path), 'utf8')
  const body = new RegExp(`(?:interface|const) ${declaration}\\b.*?\\n}`, 's').exec(source)?.[0]
  if (!body) throw new Error(`${path} does not declare ${declaration}`)
  return [...body.matchAll(FIELD)].map(([, comment, name = '', mark]) => ({
    name,
    comment: comment?.replace(/\n +\*/g, '').trim(),
    isOptional: mark !== undefined,
  }))
}

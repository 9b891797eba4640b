/** Extracts the strings of the product's source, any of which may be a message. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'
import { ROOT } from '../root.ts'

/** Stands for an expression in a template. */
export const EXPRESSION = 'EXPRESSION'

/** Other files are not parsed, which saves most of the time. */
const MAY_ADVISE = /raftcached |subcommand\(|(\W|\\n)(--[a-z]|-[a-zA-Z]\b)/

interface SyntaxNode {
  readonly type?: string
  readonly value?: unknown
  readonly quasis?: readonly { readonly value: { readonly cooked: string } }[]
  readonly callee?: { readonly name?: string }
  readonly arguments?: readonly SyntaxNode[]
}

export function productStrings(): { file: string; text: string }[] {
  const files = ['src', 'bin'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true }).map((name) => `${folder}/${name}`),
  )
  return files
    .filter((file) => /\.(ts|html|json)$/.test(file))
    .flatMap((file) => {
      const source = readFileSync(join(ROOT, file), 'utf8')
      if (!MAY_ADVISE.test(source)) return []
      const texts = file.endsWith('.ts') ? stringsInCode(source) : source.split(/<[^>]*>|"/)
      return texts.map((text) => ({ file, text }))
    })
}

/** A call of `subcommand` counts as the command line that it renders. */
export function stringsInCode(source: string): string[] {
  const found: string[] = []
  const visit = (node: SyntaxNode | null): void => {
    if (node === null || typeof node !== 'object') return
    if (node.type === 'Literal' && typeof node.value === 'string') found.push(node.value)
    if (node.quasis) found.push(node.quasis.map(({ value }) => value.cooked).join(EXPRESSION))
    if (node.callee?.name === 'subcommand') {
      found.push(
        `run raftcached ${node.arguments?.map(({ value }) => value ?? EXPRESSION).join(' ')}`,
      )
    }
    Object.values(node).forEach(visit)
  }
  visit(parseAst(source, { lang: 'ts' }))
  return found
}

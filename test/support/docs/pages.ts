/** Extracts the examples from the pages of the manual. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../root.ts'

/** The ports that replace 5002, 7001 to 7003 and 8001 to 8003. */
export interface Ports {
  readonly balancer: number
  readonly clients: readonly number[]
  readonly http: readonly number[]
}

export function readPage(page: string): string {
  return readFileSync(join(ROOT, page), 'utf8')
}

/** The contents of the fenced blocks whose info string is exactly `info`. */
export function blocksIn(info: string, markdown: string): string[] {
  const fenced = new RegExp(`^\`\`\`${info}\\n([\\s\\S]*?)^\`\`\`$`, 'gm')
  return [...markdown.matchAll(fenced)].map(([, code = '']) => code)
}

export function blocksOf(info: string, page: string): string[] {
  return blocksIn(info, readPage(page))
}

/** The lines of those blocks, without comments. */
export function commandsOf(info: string, page: string): string[] {
  return blocksOf(info, page)
    .flatMap((block) => block.replaceAll('\\\n', '').trim().split('\n'))
    .filter((line) => !line.startsWith('#'))
    .map((line) => line.replace(/ +# .*/, ''))
}

/** The output that the comments of a `js` block promise. */
export function printedBy(code: string): string {
  return [...code.matchAll(/console\.log\(.*\) \/\/ (.*)$/gm)]
    .map(([, text]) => `${text}\n`)
    .join('')
}

export function withPorts(text: string, { balancer, clients, http }: Ports): string {
  return text.replace(/\b(5002|[78]00[1-3])\b/g, (port) => {
    if (port === '5002') return String(balancer)
    return String((port.startsWith('7') ? clients : http)[Number(port.at(-1)) - 1])
  })
}

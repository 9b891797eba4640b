/** Runs visitors.py on the node, against a Service. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../support/eventually.ts'
import { PYTHON } from '../../support/processes.ts'
import { HERE, type KubernetesNode } from './node.ts'

/** The first two open a connection for each page. */
export const SITES = ['php', 'pymemcache', 'persistent'] as const
/** As in visitors.py. */
const USERS = 15

export interface Page {
  readonly site: (typeof SITES)[number]
  /** `ok`, `wrong`, or an error. */
  readonly result: string
  readonly seconds: number
}

export class Visitors {
  readonly #log: string
  #takenCount = 0

  private constructor(log: string) {
    this.#log = log
  }

  /** They end with the node. */
  static async start(node: KubernetesNode, service: string): Promise<Visitors> {
    const log = join(node.directory, `${service}.pages`)
    writeFileSync(log, '')
    await node.run(`
      address=$(kubectl get service ${service} --output 'jsonpath={.spec.clusterIP}')
      ${PYTHON} ${HERE}/visitors.py $address ${log} &>${log}.errors &`)
    const visitors = new Visitors(log)
    await visitors.take()
    return visitors
  }

  get #pages(): Page[] {
    const lines = readFileSync(this.#log, 'utf8').split('\n').slice(0, -1)
    return lines.map((line) => JSON.parse(line))
  }

  /** Waits until every user has seen another page without an error. @returns the pages since the last call. */
  async take(): Promise<Page[]> {
    const startCount = this.#pages.length
    const hasServedAll = (site: string): boolean => {
      const last = this.#pages
        .slice(startCount)
        .filter((page) => page.site === site)
        .slice(-USERS)
      return last.length === USERS && last.every(({ result }) => /^(ok|wrong)$/.test(result))
    }
    await eventually('every user is served', () => SITES.every(hasServedAll), 120_000)
    const pages = this.#pages.slice(this.#takenCount)
    this.#takenCount += pages.length
    return pages
  }

  async pause(): Promise<void> {
    writeFileSync(`${this.#log}.pause`, '')
    await sleep(2_000)
  }

  resume(): void {
    rmSync(`${this.#log}.pause`)
  }
}

export function describePages(pages: readonly Page[]): string {
  const counts = SITES.map((site) => {
    const own = pages.filter((page) => page.site === site)
    const errors = own.filter(({ result }) => result !== 'ok').map(({ result }) => result)
    const longest = Math.max(...own.map(({ seconds }) => seconds)).toFixed(1)
    return `${site}: ${errors.length} of ${own.length} failed, longest ${longest} s ${[...new Set(errors)].slice(0, 3).join('; ')}`
  })
  return counts.join('\n')
}

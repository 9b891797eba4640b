/**
 * The rows of the table. The programs beside this file serve one page for each line `ACTION GROUP`,
 * and answer `MILLISECONDS RESULT`. The result is checked, because frameworks hide a store's errors.
 *
 *     render   reads the 20 fragments of GROUP, and fills the misses   the number of misses
 *     delete   deletes ten of these fragments, one by one              the number deleted
 *     login    starts a session, and gives the session a new ID        the user
 *     visit    reads the session of the last login                     the user
 */
import { join } from 'node:path'
import { type Framework, SiteProcess } from '../../test/compat/keep/frameworks.ts'
import { ROOT } from '../../test/support/root.ts'
import { atEnd } from '../ending.ts'
import type { Store } from './stores.ts'

/** A fragment, and the contents of a session. Rails would compress 1 KiB or more. */
const DATA = 'x'.repeat(900)

export interface Page {
  readonly name: string
  readonly action: 'render' | 'delete' | 'login' | 'visit'
  readonly result: string
}

const FILLS: Page = { name: 'fills', action: 'render', result: '20' }

/** A site serves the pages in this order, because each page uses what the earlier pages stored. */
export const PAGES: readonly Page[] = [
  FILLS,
  { name: 'cached fragments', action: 'render', result: '0' },
  { name: 'deletes', action: 'delete', result: '10' },
  { name: 'a login', action: 'login', result: 'alice' },
  { name: 'a logged-in user', action: 'visit', result: 'alice' },
]

let groupCount = 0

export class TimedSite extends SiteProcess {
  readonly store: Store
  #group = 0

  constructor(framework: Framework, store: Store) {
    super(join(ROOT, 'bench/pages'), framework, `${store.host}:${store.port}`, DATA)
    this.store = store
    atEnd(() => this.stop())
  }

  /** @returns the milliseconds that the page took, by the site's clock. */
  async time(page: Page): Promise<number> {
    if (page === FILLS) this.#group = ++groupCount
    const reply = await this.ask(`${page.action} ${this.#group}`)
    const [ms, result] = reply.split(' ')
    if (result === page.result) return Number(ms)
    const where = `${this.framework}, ${page.name} (${this.store.name})`
    throw new Error(`${where}: expected the result ${page.result}, but the reply is "${reply}"`)
  }
}

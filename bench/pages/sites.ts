/** The frameworks' pages. Each page's result is checked, because frameworks hide a store's errors. */
import { type Framework, Site } from '../../test/support/sites/site.ts'
import { atEnd } from '../ending.ts'
import type { Store } from './stores.ts'

/** A fragment, and the contents of a session. Rails would compress 1 KiB or more. */
const DATA = 'x'.repeat(900)
const USER = 'alice'

export interface Page {
  readonly name: string
  readonly action: 'render' | 'delete' | 'login' | 'user'
  readonly result: string
  readonly hasHits?: boolean
}

const FILLS: Page = { name: 'fills', action: 'render', result: '20' }

/** A site serves the pages in this order, because each page uses what the earlier pages stored. */
export const PAGES: readonly Page[] = [
  FILLS,
  { name: 'cached fragments', action: 'render', result: '0', hasHits: true },
  { name: 'deletes', action: 'delete', result: '10' },
  { name: 'a login', action: 'login', result: USER },
  { name: 'a logged-in user', action: 'user', result: USER, hasHits: true },
]

let groupCount = 0

export class TimedSite extends Site {
  readonly store: Store
  #group = 0
  #cookie = '-'

  constructor(framework: Framework, store: Store) {
    super(framework, `${store.host}:${store.port}`, { data: DATA })
    this.store = store
    atEnd(() => this.stop())
  }

  /** @returns the milliseconds that the page took, by the site's clock. */
  async time(page: Page): Promise<number> {
    if (page === FILLS) this.#group = ++groupCount
    const { action } = page
    const { body, cookie, ms } = await (action === 'user'
      ? this.open(action, this.#cookie)
      : this.open(`${action}/${action === 'login' ? USER : this.#group}`))
    if (action === 'login') this.#cookie = cookie
    if (body === page.result) return ms
    const where = `${this.framework}, ${page.name} (${this.store.name})`
    throw new Error(`${where}: expected the result ${page.result}, but the reply is "${body}"`)
  }
}

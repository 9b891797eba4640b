/** The stores take turns, one page at a time, so that drift in the machine's speed affects all equally. */
import { setTimeout as sleep } from 'node:timers/promises'
import { FRAMEWORKS } from '../../test/support/sites/site.ts'
import { median } from '../results.ts'
import { PAGES, type Page, type TimedSite } from './sites.ts'

/** Lets a store finish the syncs of the previous page's fills. */
const PAUSE_MS = 10

export interface PageRow {
  readonly title: string
  readonly page: Page
  /** One cell for each store, with one time for each round. */
  readonly cells: readonly { readonly site: TimedSite; readonly timesMs: number[] }[]
}

export function emptyRows(sites: readonly TimedSite[]): PageRow[] {
  return FRAMEWORKS.flatMap((framework) => {
    const own = sites.filter((site) => site.framework === framework)
    return PAGES.map((page) => ({
      title: `${framework}, ${page.name}`,
      page,
      cells: own.map((site) => ({ site, timesMs: [] })),
    }))
  })
}

/** Serves every page at least once. As in a measurement, each store has one client at a time. */
export async function warmUpSites(sites: readonly TimedSite[], durationMs: number): Promise<void> {
  const endMs = performance.now() + durationMs
  const stores = new Set(sites.map(({ store }) => store))
  const running = Array.from(stores, async (store) => {
    const own = sites.filter((site) => site.store === store)
    do {
      for (const site of own) {
        for (const page of PAGES) await site.time(page)
      }
    } while (store.name !== 'memcached' && performance.now() < endMs)
  })
  await Promise.all(running)
}

/** Adds one time to each cell. Another store goes first in each round. */
export async function runRound(rows: readonly PageRow[], round: number): Promise<void> {
  for (const { page, cells } of rows) {
    const first = round % cells.length
    for (const { site, timesMs } of [...cells.slice(first), ...cells.slice(0, first)]) {
      await sleep(PAUSE_MS)
      timesMs.push(await site.time(page))
    }
  }
}

/** The medians, and their ratios to the first median. */
export function describeRow({ title, cells }: PageRow): string[] {
  const [baseMs = 0, ...othersMs] = cells.map(({ timesMs }) => median(timesMs))
  const others = othersMs.map((ms) => `${ms.toFixed(1)} (${(ms / baseMs).toFixed(2)})`)
  return [title, baseMs.toFixed(1), ...others]
}

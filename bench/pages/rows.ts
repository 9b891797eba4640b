/** The rows of the table: the pages of the frameworks' sites, and then the recorded pages. */
import { FRAMEWORKS, type Framework } from '../../test/support/sites/site.ts'
import { isRead, readRecordings } from './recordings.ts'
import { Replay } from './replay.ts'
import { PAGES, TimedSite } from './sites.ts'
import type { Store } from './stores.ts'

/** One page at one store. */
export interface Cell {
  readonly store: Store
  readonly page: {
    prepare?(): Promise<void>
    /** @returns the milliseconds that the page took. */
    time(): Promise<number>
  }
}

export interface PageRow {
  readonly title: string
  readonly hasHits: boolean
  readonly cells: readonly Cell[]
}

export async function createRows(stores: readonly Store[], wanted: RegExp): Promise<PageRow[]> {
  const rows: PageRow[] = []
  for (const framework of FRAMEWORKS) rows.push(...(await siteRows(framework, stores, wanted)))
  rows.push(...recordedRows(stores, wanted))
  if (rows.length > 0) return rows
  throw new Error(`no page matches ${wanted}: see the chart in docs/performance.md for the names`)
}

/** A site serves all of its pages or none, because they depend on each other. */
async function siteRows(
  framework: Framework,
  stores: readonly Store[],
  wanted: RegExp,
): Promise<PageRow[]> {
  if (!PAGES.some(({ name }) => wanted.test(`${framework}, ${name}`))) return []
  const sites: TimedSite[] = []
  // In turn: many interpreters that start at once can starve a cluster into an election.
  for (const store of stores) {
    const site = new TimedSite(framework, store)
    await site.open('user')
    sites.push(site)
  }
  return PAGES.map((page) => ({
    title: `${framework}, ${page.name}`,
    hasHits: page.hasHits ?? false,
    cells: sites.map((site) => ({ store: site.store, page: { time: () => site.time(page) } })),
  }))
}

function recordedRows(stores: readonly Store[], wanted: RegExp): PageRow[] {
  return readRecordings()
    .filter(({ title }) => wanted.test(title))
    .map((recording) => ({
      title: recording.title,
      hasHits: recording.steps.some((step) => isRead(step) && !step.reply.includes('miss')),
      cells: stores.map((store) => ({ store, page: new Replay(recording, store) })),
    }))
}

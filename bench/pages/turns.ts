/** The stores take turns, one page at a time, so that drift in the machine's speed affects all equally. */
import { setTimeout as sleep } from 'node:timers/promises'
import { median } from '../results.ts'
import { readAtEach } from './requests.ts'
import type { Cell, PageRow } from './rows.ts'
import type { Store } from './stores.ts'

/** Lets a store finish the syncs of the previous page's fills. */
const PAUSE_MS = 10
/** Often enough that a follower renews its lease in time. */
const STEADY_READ_MS = 50

export interface Turn {
  readonly cell: Cell
  readonly ms: number
  /** Whether any read was leased; undefined unless the page has hits and the store has leases. */
  readonly isLeased: boolean | undefined
}

/** Serves every page at least once. As in a measurement, each store has one page at a time. */
export async function warmUp(
  rows: readonly PageRow[],
  stores: readonly Store[],
  durationMs: number,
): Promise<void> {
  const endMs = performance.now() + durationMs
  const running = stores.map(async (store) => {
    const own = rows.flatMap(({ cells }) => cells).filter((cell) => cell.store === store)
    do {
      for (const cell of own) {
        await cell.page.prepare?.()
        await readAtEach(store.others)
        await timeAmongReads(cell)
      }
    } while (store.name !== 'memcached' && performance.now() < endMs)
  })
  await Promise.all(running)
  // The warm-up overloads the machine, which can cost a follower its lease.
  for (const { leases } of stores) await leases?.awaitAll()
}

/** Gives each cell one turn. Another store goes first in each round. */
export async function runRound(rows: readonly PageRow[], round: number): Promise<Turn[]> {
  const turns: Turn[] = []
  for (const { hasHits, cells } of rows) {
    const first = round % cells.length
    for (const cell of [...cells.slice(first), ...cells.slice(0, first)]) {
      turns.push(await runTurn(cell, hasHits))
    }
  }
  return turns
}

async function runTurn(cell: Cell, hasHits: boolean): Promise<Turn> {
  const { store, page } = cell
  const leases = hasHits ? store.leases : undefined
  await page.prepare?.()
  // Leases lapse during the turns of the other stores.
  await readAtEach([store.client, ...store.others])
  const countBefore = (await leases?.countReads()) ?? 0
  await sleep(PAUSE_MS)
  const ms = await timeAmongReads(cell)
  return { cell, ms, isLeased: leases && (await leases.countReads()) > countBefore }
}

/** Idle members would hold no leases, and so the page's writes would not wait for them. */
async function timeAmongReads({ store, page }: Cell): Promise<number> {
  // A lost member fails the reads before the next turn.
  const timer = setInterval(() => readAtEach(store.others).catch(() => {}), STEADY_READ_MS)
  return page.time().finally(() => clearInterval(timer))
}

/** The median time of each cell. */
export function mediansOf({ cells }: PageRow, turns: readonly Turn[]): number[] {
  return cells.map((cell) => median(turns.filter((turn) => turn.cell === cell).map(({ ms }) => ms)))
}

/** The medians, and their ratios to the first median. `†` marks hits that were mostly not leased. */
export function describeRow(row: PageRow, turns: readonly Turn[]): string[] {
  const [baseMs = 0, ...timesMs] = mediansOf(row, turns)
  const texts = timesMs.map((ms, at) => {
    const own = turns.filter(({ cell }) => cell === row.cells[at + 1])
    const unleased = own.filter(({ isLeased }) => isLeased === false)
    const mark = 2 * unleased.length >= own.length ? ' †' : ''
    return `${ms.toFixed(1)} (${(ms / baseMs).toFixed(2)})${mark}`
  })
  return [row.title, baseMs.toFixed(1), ...texts]
}

/** One line for each column with leases and hits. @throws if such a column leased no read. */
export function checkLeases(stores: readonly Store[], turns: readonly Turn[]): string[] {
  return stores.flatMap((store) => {
    const own = turns.filter(({ cell, isLeased }) => cell.store === store && isLeased !== undefined)
    if (own.length === 0) return []
    const count = own.filter(({ isLeased }) => isLeased).length
    const line = `${store.name}: ${count} of ${own.length} pages with hits had leased reads`
    if (count === 0) throw new Error(`${line}, so the column does not measure leases`)
    return [`${line}.`]
  })
}

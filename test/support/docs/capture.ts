/**
 * Reruns the commands of the manual, and writes their output into the pages:
 *
 *     npm run docs -- output [PART OF A PAGE'S PATH...]
 */
import { canRunPages, PAGES, rewritePage, runPage, stepsOf } from './transcripts.ts'

const CONCURRENT_PAGES = 3

if (!canRunPages()) {
  console.error('this needs Linux with user namespaces, and ip, nc, curl, openssl and memcached')
  process.exit(2)
}
const filters = process.argv.slice(2)
const queue = PAGES.filter((page) => stepsOf(page).length > 0).filter(
  (page) => filters.length === 0 || filters.some((filter) => page.includes(filter)),
)
if (queue.length === 0) {
  console.error(`no page with commands matches ${filters.join(' or ')}`)
  process.exit(2)
}

async function captureQueued(): Promise<void> {
  for (let page = queue.shift(); page !== undefined; page = queue.shift()) {
    try {
      rewritePage(page, await runPage(page))
      console.log(`captured ${page}`)
    } catch (error) {
      console.error(String(error))
      process.exitCode = 1
    }
  }
}

await Promise.all(Array.from({ length: CONCURRENT_PAGES }, captureQueued))

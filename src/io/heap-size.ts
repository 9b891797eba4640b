/**
 * Keeps a server's JavaScript heap small without Node.js flags. The items are not on that heap, but
 * V8 sizes it by the machine's memory, and fills it with garbage.
 */
import v8 from 'node:v8'

/** Both semi-spaces together. */
const YOUNG_BYTES = 8 * 2 ** 20
/** How much the old generation may grow between two collections. */
const OLD_GROWTH_PERCENT = 30
const CHECK_MS = 100

/** Flags that were given to Node.js take precedence. */
export function limitHeap(
  nodeFlags = [...process.execArgv, process.env.NODE_OPTIONS].join(),
): void {
  if (!/heap.growing/.test(nodeFlags)) {
    v8.setFlagsFromString(`--heap-growing-percent=${OLD_GROWTH_PERCENT}`)
  }
  if (/semi.space/.test(nodeFlags)) return
  // The maximum size is fixed at startup, so stop the growth instead. An idle process shrinks the
  // young generation, which then has to grow again.
  let mayGrow = true
  const check = (): void => {
    const young = v8.getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')
    const isSmall = (young?.space_size ?? 0) < 0.75 * YOUNG_BYTES
    if (isSmall === mayGrow) return
    mayGrow = isSmall
    v8.setFlagsFromString(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`)
  }
  check()
  setInterval(check, CHECK_MS).unref()
}

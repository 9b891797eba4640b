/** Makes V8 optimize code sooner: with its defaults, a small site would run unoptimized code for hours. */
import v8 from 'node:v8'

/**
 * By the major version of V8. Other versions keep their defaults, because V8 complains of unknown
 * flags. Measure a new version with `npm run bench -- runtime --only pages` before you add it.
 */
const FLAGS: Readonly<Record<number, readonly string[]>> = {
  14: [
    '--invocation-count-for-maglev=40',
    '--minimum-invocations-after-ic-update=40',
    '--invocation-count-for-turbofan=300',
    // V8 would keep the memory of every finished compilation until its queue is empty: up to 50 MiB.
    '--no-maglev-destroy-on-background',
  ],
}

/** Call it after startup, whose code runs only once. Flags that were given to Node.js take precedence. */
export function compileSooner(): void {
  const given = process.execArgv.join().replaceAll('_', '-')
  for (const flag of FLAGS[Number.parseInt(process.versions.v8, 10)] ?? []) {
    if (!given.includes(flag.replace(/^--(no-)?|=.*/g, ''))) v8.setFlagsFromString(flag)
  }
}

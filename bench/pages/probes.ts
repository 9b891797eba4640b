/** Measures the conditions of a run: the network's round trip, and the disk's sync. */
import { closeSync, fdatasyncSync, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { Connection } from '../cache/connection.ts'
import type { Endpoint } from '../load/job.ts'
import { median } from '../results.ts'

const PROBE_COUNT = 31

/** The time of a request for which memcached does no work. */
export function measureRoundTripMs(memcached: Endpoint): Promise<number> {
  const connection = new Connection(memcached)
  return medianMs(() => connection.ask(['mn\r\n'])).finally(() => connection.close())
}

/** Overwrites a block, as a server does in its preallocated log. */
export function measureSyncMs(directory: string): Promise<number> {
  const file = openSync(join(directory, 'probe'), 'w')
  const sync = () => {
    writeSync(file, 'probe', 0)
    fdatasyncSync(file)
  }
  return medianMs(sync).finally(() => closeSync(file))
}

async function medianMs(probe: () => unknown): Promise<number> {
  const times: number[] = []
  while (times.length < PROBE_COUNT) {
    const startMs = performance.now()
    await probe()
    times.push(performance.now() - startMs)
  }
  return median(times)
}

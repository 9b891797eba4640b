/** The settings and the workload of a scenario in cache mode. */
import type { Operation } from '../../simulation/harness/linearizability/model.ts'
import { FLUSH } from '../../simulation/harness/linearizability/recorder.ts'
import type { ServerProcess } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { runCli } from '../../support/run-cli.ts'
import { TextClient } from '../../support/text-client.ts'
import { dice } from './dice.ts'
import type { History, Recorded } from './history.ts'

/** A quarter of the clients' keys. */
const KEPT = ['n0-', 'k7-']
/** The longest expiry of the workload, so that no item expires between the final reads. */
export const FILL_SECONDS = 3
/** Only a write of an absent key is a fill. */
const DELETE_CHANCE = 0.2

/** A flush may take effect this long before the log time of its entry. */
const CLOCKS_APART_MS = 1_000

const FLUSH_WAIT_MS_MAX = 330_000

const isKept = (key: string): boolean => KEPT.some((prefix) => key.startsWith(prefix))

/** The flags of `raftcached serve` in the tutorial. */
export const SERVE_SETTINGS = ['--keep', ...KEPT, '--cache-mode', '--when-full', 'evict']

export async function enableCacheMode(host: string, port: number): Promise<void> {
  for (const setting of [
    ['keep', ...KEPT],
    ['evict', 'all'],
    ['cache-mode', 'on'],
  ]) {
    await runCli('store', ['config', ...setting, '--lbip', host, '--lbport', port])
  }
}

/**
 * The model lets only an item with an expiry vanish, so every possible fill gets one. All other
 * writes must be durable. Flushes are left out, because the model's flush spares no key.
 */
export function forCacheMode(key: string, operation: Operation): Operation {
  const { kind } = operation
  if (kind === 'flush_all') return { kind: 'delete' }
  if (isKept(key)) return operation
  if (dice.chance(DELETE_CHANCE)) return { kind: 'delete' }
  const mayFill = kind === 'set' || kind === 'add' || (kind === 'ms' && /[SE]/.test(operation.mode))
  return mayFill ? { ...operation, exptime: operation.exptime || FILL_SECONDS } : operation
}

/** Enters the removals that servers make by themselves: the flushes that they log, and the evictions of failed writes. */
export function recordRemovals(history: History, log: string): void {
  const server = { client: 'cluster', server: '-', line: 'removed by the servers' }
  const flushes = new Map<string, { startMs: number; endMs: number }>()
  for (const [, loggedAt = '', at = ''] of log.matchAll(
    /"time":"(.*?)".*emptied the cache at (.*?),/g,
  )) {
    const [loggedMs, atMs] = [Date.parse(loggedAt), Date.parse(at)]
    const endMs = Math.min(
      loggedMs + 1 - performance.timeOrigin,
      flushes.get(at)?.endMs ?? Infinity,
    )
    flushes.set(at, {
      startMs: Math.min(atMs - performance.timeOrigin, endMs) - CLOCKS_APART_MS,
      endMs,
    })
  }
  const removals: Recorded[] = []
  for (const [key, entries] of Map.groupBy(history.entries, (entry) => entry.key)) {
    if (isKept(key)) continue
    const firstMs = Math.min(...entries.map(({ startMs }) => startMs))
    for (const times of flushes.values()) {
      if (times.endMs >= firstMs)
        removals.push({ ...server, ...times, key, operation: FLUSH, reply: { status: 'OK' } })
    }
  }
  for (const { key, startMs } of history.failedWrites) {
    if (!isKept(key))
      removals.push({
        ...server,
        key,
        operation: FLUSH,
        startMs,
        endMs: Infinity,
        reply: undefined,
      })
  }
  history.entries.push(...removals)
}

/** A server that was killed again and again has to wait before it empties the cache, and fails its reads meanwhile. */
export async function awaitCachedReads({ place, cport }: ServerProcess): Promise<void> {
  const client = await TextClient.connect(cport, place.cip)
  const isReadable = async () => (await client?.request('mg absent\r\n')) === 'EN'
  await eventually('a read of a cached key', isReadable, FLUSH_WAIT_MS_MAX).finally(() =>
    client?.close(),
  )
}

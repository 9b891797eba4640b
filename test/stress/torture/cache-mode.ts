/** The settings and the workload of a scenario in cache mode. */
import type { Operation } from '../../simulation/harness/linearizability/model.ts'
import { runCli } from '../../support/run-cli.ts'
import { dice } from './dice.ts'

/** A quarter of the clients' keys. */
const KEPT = ['n0-', 'k7-']
/** The longest expiry of the workload, so that no item expires between the final reads. */
export const FILL_SECONDS = 3
/** Only a write of an absent key is a fill. */
const DELETE_CHANCE = 0.2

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
  if (KEPT.some((prefix) => key.startsWith(prefix))) return operation
  if (dice.chance(DELETE_CHANCE)) return { kind: 'delete' }
  const mayFill = kind === 'set' || kind === 'add' || (kind === 'ms' && /[SE]/.test(operation.mode))
  return mayFill ? { ...operation, exptime: operation.exptime || FILL_SECONDS } : operation
}

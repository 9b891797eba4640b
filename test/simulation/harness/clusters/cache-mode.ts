/** A simulated cluster in cache mode that keeps `session:`, with a proxy. */
import { expect } from 'vitest'
import { configure } from './configure.ts'
import type { ServerProcess, Settings } from './processes.ts'
import { SmallCluster } from './small-cluster.ts'
import { Scenario, set } from './with-proxy.ts'

export { configure }

export async function started(
  shards = 1,
  serverCount = 3 * shards,
  settings: Partial<Settings> = {},
): Promise<Scenario> {
  const scenario = await new Scenario(
    new SmallCluster(() => {}, settings, 1, shards, serverCount),
  ).ready()
  const { cluster } = scenario
  await configure(cluster, 'eviction keep session:')
  await configure(cluster, 'eviction evict all')
  await cluster.pass(2_000)
  for (let shard = 0; shard < shards; shard++) {
    expect(await configure(cluster, 'cache-mode on', shard)).toBe('done on')
  }
  return scenario
}

export function leaderOf({ cluster }: Scenario): ServerProcess {
  return cluster.leaderOf(0) as ServerProcess
}

export function followerOf(scenario: Scenario): ServerProcess {
  return scenario.cluster.servers.find((each) => each !== leaderOf(scenario)) as ServerProcess
}

export function keys(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${at}`)
}

export async function store(scenario: Scenario, names: readonly string[]): Promise<void> {
  const sets = names.map((key) => set(key, 'v')).join('')
  const stored = 'STORED\r\n'.repeat(names.length)
  expect((await scenario.connect(leaderOf(scenario)).ask(sets, stored)) === stored).toBe(true)
}

export async function hits(scenario: Scenario, names: readonly string[]): Promise<number> {
  const reply = await scenario.cluster.ask(`get ${names.join(' ')}\r\n`, undefined, 'END\r\n')
  expect(reply).toMatch(/END\r\n$/)
  return reply.match(/^VALUE /gm)?.length ?? 0
}

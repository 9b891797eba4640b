/** Helpers for resharding a small cluster and counting its keys. */
import { expect } from 'vitest'
import type { ServerProcess } from './processes.ts'
import { SmallCluster } from './small-cluster.ts'

/** A cluster that has run for `uptimeMs`. */
export async function clusterOf(shards: number, serverCount: number, uptimeMs = 7_000) {
  const cluster = new SmallCluster(() => {}, {}, 1, shards, serverCount)
  await cluster.pass(uptimeMs)
  return cluster
}

export function leaderOf({ servers }: SmallCluster, shard: number): ServerProcess | undefined {
  return servers.find((each) => each.shard === shard && each.replica?.raft.role === 'leader')
}

/** Requests `count` shards until resharding finishes. @returns `done`, or the reason it did not. */
export async function reshard(
  cluster: SmallCluster,
  count: number,
  seconds = 60,
  meanwhile = () => {},
): Promise<string> {
  let why = ''
  for (let tries = 0; tries < seconds * 10; tries++) {
    const divided = leaderOf(cluster, 0)?.server?.admin.reshard(count)
    if (divided?.isDone) return 'done'
    why = divided?.why ?? 'no leader'
    meanwhile()
    await cluster.pass(100)
  }
  return why
}

/** How many running servers are members of each shard, and follow its leader. */
export function sizesOf({ servers }: Pick<SmallCluster, 'servers'>, count: number): number[] {
  const members = servers.filter(({ replica, id }) => {
    return replica?.raft.leaderId && replica.raft.config.members.some((each) => each.id === id)
  })
  return Array.from(
    { length: count },
    (_, at) => members.filter(({ shard }) => shard === at).length,
  )
}

/** Waits up to a minute until all running servers are members of shards of nearly equal size. */
export async function untilFair(cluster: SmallCluster, count: number): Promise<void> {
  for (let ms = 0; ; ms += 250) {
    await cluster.pass(250)
    const sizes = sizesOf(cluster, count)
    const upCount = cluster.hosts.filter(({ isUp }) => isUp).length
    const isAll = sizes.reduce((sum, size) => sum + size) === upCount
    if (isAll && Math.max(...sizes) - Math.min(...sizes) <= 1) return
    if (ms >= 60_000)
      throw new Error(`after a minute, the shards have ${sizes} of ${upCount} servers`)
  }
}

export class Keys {
  readonly #cluster: SmallCluster
  readonly #keys: readonly string[]

  constructor(cluster: SmallCluster, count: number) {
    this.#cluster = cluster
    this.#keys = Array.from({ length: count }, (_, at) => `key${at}`)
  }

  async store(bytes = 3): Promise<void> {
    const value = 'v'.repeat(bytes)
    for (let at = 0; at < this.#keys.length; at += 1_000) {
      const some = this.#keys.slice(at, at + 1_000)
      const sets = some.map((key) => `set ${key} 0 0 ${bytes}\r\n${value}\r\n`).join('')
      const stored = 'STORED\r\n'.repeat(some.length)
      const answer = await this.#cluster.ask(sets, leaderOf(this.#cluster, 0), stored)
      expect(answer === stored).toBe(true)
    }
  }

  named(isIncluded: (key: string) => boolean): string[] {
    return this.#keys.filter(isIncluded)
  }

  /** Counts the keys that exist, optionally filtered by name and by value size. */
  async count(isCounted = (_key: string) => true, bytes?: number): Promise<number> {
    const server = leaderOf(this.#cluster, 0)
    const keys = this.named(isCounted)
    const reply = await this.#cluster.ask(`get ${keys.join(' ')}\r\n`, server, 'END\r\n')
    const found = [...reply.matchAll(/^VALUE \S+ 0 (\d+)/gm)]
    return found.filter(([, length]) => bytes === undefined || Number(length) === bytes).length
  }
}

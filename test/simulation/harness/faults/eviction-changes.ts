/**
 * Eviction in a simulated run: it keeps changing the settings, and checks that replicas agree after
 * each eviction. The clients check the keys: only those of `mayVanish` may go missing.
 */

import type { EvictionLists } from '../../../../src/protocol/cluster/eviction-settings.ts'
import { SINCE } from '../../../../src/protocol/cluster/versions.ts'
import type { AppliedEntry, StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { configProtocol } from '../../../../src/server/raft/config.ts'
import { digestOf, fail } from '../checks/invariants.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import type { World } from '../environment/world.ts'

/** A form that the previous release does not know. */
const NEW_FORM = 'c:{digits:1}'
/** The changes take turns with these lists. They concern only keys that may vanish. */
const FORMS: readonly Partial<EvictionLists>[] = [
  { keepId: [NEW_FORM], exceptSuffix: [] },
  { keepId: [], exceptSuffix: [] },
  { keepId: ['c:{alnum:1}', 'c:{base32:2}'], exceptSuffix: [':1'] },
]

export class EvictionChanges {
  isStopped = false
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #lists: EvictionLists
  /** By group and log index. */
  readonly #digests = new Map<string, number>()
  /** Each as `KEY CAS_UNIQUE`. */
  readonly #victims = new Set<string>()
  #changeCount = 0

  /** @param lists The most that is ever evicted, and the least that is ever kept. */
  constructor(world: World, servers: readonly ServerProcess[], lists: EvictionLists) {
    this.#world = world
    this.#servers = servers
    this.#lists = lists
    this.#changeSettings()
  }

  readonly mayVanish = (key: string): boolean =>
    !this.#lists.keep.some((prefix) => key.startsWith(prefix))

  /** Whether the key is evictable, and some log has chosen this version of it. */
  readonly wasEvicted = (key: string, casUnique: string): boolean =>
    this.mayVanish(key) && this.#victims.has(`${key} ${casUnique}`)

  /** The most items that any running server has evicted. */
  get evictedCount(): number {
    const counts = this.#servers.map(({ replica }) => replica?.machine.items.removals.evicted ?? 0)
    return Math.max(...counts)
  }

  /** For a while, sets each server's memory limit so that only some of its evictable items fit. */
  squeeze(lastsMs: number): void {
    for (const { server, replica } of this.#servers) {
      const { bytes = 0, keptBytes = 0 } = replica?.machine.items ?? {}
      const share = this.#world.between(0.3, 1)
      const limitBytes = Math.ceil(keptBytes + share * (bytes - keptBytes))
      if (bytes > keptBytes) server?.admin.setMemoryLimit(limitBytes)
    }
    this.#world.after(lastsMs, () => {
      for (const { server } of this.#servers) server?.admin.setMemoryLimit(Number.POSITIVE_INFINITY)
    })
  }

  /** Call after each applied entry. */
  checkReplicas(group: string, machine: StateMachine, entry: AppliedEntry): void {
    const body = entry.memory.subarray(entry.bodyStart, entry.end)
    if (!body.includes('evict ')) return
    for (const [, line = ''] of body.toString('latin1').matchAll(/^evict( .*)/gm)) {
      for (const [, victim = ''] of line.matchAll(/ (\S+ \d+) \d+/g)) this.#victims.add(victim)
    }
    const position = `${group} at ${entry.index}`
    const digest = digestOf(machine)
    if ((this.#digests.get(position) ?? digest) !== digest) {
      fail('equal keystores at equal index', position)
    }
    this.#digests.set(position, digest)
  }

  #changeSettings(): void {
    const world = this.#world
    const { evict, keep } = this.#lists
    const lists = {
      evict: world.chance(0.1) ? [] : evict,
      keep: world.chance(0.5) ? keep : [...keep, world.pick(['k1', 'k5', 'c:1'])],
      ...FORMS[this.#changeCount++ % FORMS.length],
    }
    this.#request(lists)
  }

  /** Only the leader of shard 0 accepts the change. */
  #request(lists: EvictionLists): void {
    if (this.isStopped) return
    const world = this.#world
    const isDone = this.#servers.some(({ replica }) => {
      // Cache mode refuses to turn eviction off.
      if (replica?.raft.config.cacheMode && lists.evict.length === 0) return true
      // The plan decides on cache mode, by which the clients judge a flush.
      const { isDone, isRefused } = replica?.admin.changeListsAlone(lists) ?? {}
      // Beside an older member, the new form is refused.
      const isNew = lists.keepId?.includes(NEW_FORM)
      return isDone || (isRefused && isNew && !replica?.raft.config.shard?.index)
    })
    for (const { host, replica } of this.#servers) {
      const config = replica?.raft.config
      if (
        config?.eviction?.keepId?.includes(NEW_FORM) &&
        configProtocol(config) < SINCE.variableForms
      )
        fail('no older member meets a form', host.name)
    }
    if (isDone) world.after(world.between(100, 4_000), () => this.#changeSettings())
    else world.after(100, () => this.#request(lists))
  }
}

/**
 * Users who only read their sessions, and a crawler whose sessions must be evicted before theirs.
 * For one shard that keeps `session:`, under `when-full evict`.
 *
 * The check is sound under these conditions:
 * - `logIn` and `check` run while no fault is active, and the running servers are members that have
 *   caught up. During `logIn`, their disks have space, so each server saves the use of the sessions.
 * - Between the calls, any crashes, power losses, joins, removals and recoveries may happen. But at
 *   `check`, one running member must still have the use. A member loses it with its disk or its file
 *   `use`, by an image from before `logIn`, and by installing a snapshot. A member gains it by running
 *   for `SPREAD_MS` with a link to a member that has it, if both speak protocol 15. If no member may
 *   have the use, call `logIn` again in place of `check`.
 * - The evictable keys of other clients do not look like sessions. They may have any total size.
 * - No other client reads, changes or flushes `session:user-*` or `session:crawler-*`.
 *
 * A session that is already gone when `check` begins is not judged: a recovery may have lost it, or a
 * leader may have had to evict before it could learn anything. Nor is any session judged if the other
 * clients have reused so many sessions that unread sessions can fall below half of the kept bytes.
 */
import type { Io } from '../../../../src/io/io.ts'
import { HASHES } from '../../../../src/protocol/cluster/hash-ranges.ts'
import { isReused, sizeOfAll } from '../../../../src/server/keystore/item-use.ts'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import { fail } from '../checks/invariants.ts'
import { CLIENT_PORT, type ServerProcess } from '../clusters/processes.ts'
import type { World } from '../environment/world.ts'

export const USER_COUNT = 6
/** By then, up to five members of a small store have exchanged the use of the items, and saved it. */
export const SPREAD_MS = 4_000
/** About this many sessions of the crawler fill the memory. */
const CRAWLER_CAPACITY = 32
/** Half of the kept bytes, which are about 7/8 of the limit, less the items that are being evicted. */
const REUSED_SHARE_MAX = 2 / 5
const REPLY_MS = 5_000
const END = 'MN\r\n'

export class ReturningUsers {
  readonly #world: World
  readonly #io: Io
  readonly #servers: readonly ServerProcess[]
  /** The keys of the sessions that have been returned to. */
  #sessions: string[] = []
  #crawledCount = 0

  /** @param servers The current members. The caller may change the array. */
  constructor(world: World, io: Io, servers: readonly ServerProcess[]) {
    this.#world = world
    this.#io = io
    this.#servers = servers
  }

  /** Replaces the users' sessions, and reads each new session twice at one of the servers `via`. */
  async logIn(via: readonly ServerProcess[] = this.#servers): Promise<void> {
    // A server saves the use periodically only while it is more than half full.
    const { machine, proposer } = this.#replica
    await this.#crawl(3 / 4 - machine.items.keptBytes / proposer.memoryLimitBytes, via)
    this.#sessions = []
    for (let user = 0; user < USER_COUNT; user++) {
      const key = `session:user-${user}`
      await this.#ask(`md ${key}\r\nms ${key} 1\r\nu\r\n`, via)
      const replies = await this.#ask(`get ${key}\r\n`.repeat(2), via)
      if (replies.match(/^VALUE /gm)?.length === 2) this.#sessions.push(key)
    }
    await this.#world.runFor(SPREAD_MS)
  }

  /**
   * Lets the crawler turn the memory over once. The users' sessions are inspected without a read, so
   * the check teaches the servers nothing, and can be repeated.
   * @param waitMs How long the members may learn from each other first.
   * @returns how many sessions were judged.
   */
  async check(waitMs: number = SPREAD_MS): Promise<number> {
    await this.#world.runFor(waitMs)
    const sessions = this.#sessions.filter((key) => this.#isStored(key))
    if (sessions.length === 0 || this.#reusedShare > REUSED_SHARE_MAX) return 0
    await this.#crawl(1, this.#servers)
    const evicted = sessions.filter((key) => !this.#isStored(key))
    if (evicted.length > 0)
      fail('returning users stay logged in', `${evicted.join(', ')} went before unread sessions`)
    return sessions.length
  }

  /** The replica that has applied the most entries. */
  get #replica(): Replica {
    return this.#servers
      .flatMap(({ replica }) => replica ?? [])
      .reduce((a, b) => (a.machine.appliedIndex >= b.machine.appliedIndex ? a : b))
  }

  /** The share of the memory limit that reused sessions take. No client returns to an unread session. */
  get #reusedShare(): number {
    const { machine, proposer } = this.#replica
    const reused = machine.items.keptIn([0, HASHES - 1]).filter((item) => {
      const key = machine.items.findKept(item)?.key ?? ''
      return isReused(item.use) && !/^session:(unread|crawler)-/.test(key)
    })
    return sizeOfAll(reused) / proposer.memoryLimitBytes
  }

  #isStored(key: string): boolean {
    return this.#replica.machine.look(key) !== undefined
  }

  /** Adds this share of the memory limit. No key is written twice, which would count as a return. */
  async #crawl(share: number, via: readonly ServerProcess[]): Promise<void> {
    const value = 'c'.repeat(this.#replica.proposer.memoryLimitBytes / CRAWLER_CAPACITY)
    for (let count = 0; count < share * CRAWLER_CAPACITY; count++) {
      const key = `session:crawler-${this.#crawledCount++}`
      await this.#ask(`ms ${key} ${value.length}\r\n${value}\r\n`, via)
    }
  }

  /** @returns the replies that have arrived in time. Other clients check progress. */
  async #ask(requests: string, via: readonly ServerProcess[]): Promise<string> {
    const { host } = this.#world.pick(via.filter(({ replica }) => replica !== null))
    let replies = ''
    const stream = this.#io.network.connect(
      { host: host.name, port: CLIENT_PORT },
      {
        onData: (chunk) => {
          replies += chunk.toString('latin1')
        },
        onEnd: () => {},
        onClose: () => {},
      },
    )
    stream.write(`${requests}mn\r\n`)
    await this.#world.runFor(REPLY_MS, () => replies.endsWith(END))
    stream.destroy()
    return replies
  }
}

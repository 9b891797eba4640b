/**
 * Discovers the servers and a shard's leader by querying load balancers, then servers.
 *
 * The result is the first reply that names the leader or, failing that, one that lists servers. A
 * wrong or stale reply only costs time, because every server accepts every request. The next
 * address is queried as soon as the previous one fails, or after `HEDGE_MS` without a reply.
 */
import { type Address, addressText, asError, type Io, type Timer } from '../io/io.ts'
import { isRange, RANGES_MAX } from '../protocol/cluster/hash-ranges.ts'
import {
  hasShape,
  isName,
  isPort,
  listOf,
  optional,
  parseObject,
  shaped,
} from '../protocol/cluster/shape.ts'
import type { ShardPosition } from '../protocol/cluster/shard-map.ts'
import type { ClusterStatus, ShardStatus } from '../protocol/cluster/status.ts'
import { type ProcessKind, query } from './balancer-client.ts'
import { LoginError } from './login.ts'
import { shardOf } from './placing.ts'
import { withReachableMembers } from './reachable-members.ts'

export interface ShardServers {
  /** The shard's servers, those most likely to respond first. */
  readonly servers: readonly Address[]
  /** Servers of other shards, in the same order. They forward requests. */
  readonly others: readonly Address[]
  readonly leader: Address | null
}

interface Candidate {
  readonly address: Address
  readonly whom: ProcessKind
  readonly io: Io
}

const QUERY_TIMEOUT_MS = 1_000
const HEDGE_MS = 150
const MEMBERS_MAX = 1_000

export class Directory {
  readonly #io: Io
  readonly #serversIo: Io
  readonly #balancers: readonly Address[]
  readonly #seeds: readonly Address[]
  /** The index of the balancer that last named a leader; it is asked first. */
  #firstBalancer = 0
  #newest: ClusterStatus | null = null

  /** @param serversIo Its streams log in to servers. */
  constructor(io: Io, serversIo: Io, balancers: readonly Address[], seeds: readonly Address[]) {
    this.#io = io
    this.#serversIo = serversIo
    this.#balancers = balancers
    this.#seeds = seeds
  }

  /** The servers to use before the first reply. */
  get seeds(): ShardServers {
    return { servers: this.#seeds, others: [], leader: null }
  }

  /** The shards according to the latest reply; empty in an unsharded cluster. */
  get shards(): readonly ShardStatus[] {
    return this.#newest?.shards ?? []
  }

  /** The number of shards, according to the latest reply. */
  get shardCount(): number {
    return this.shards.length || 1
  }

  /**
   * The key's owner according to the latest reply. If that is stale, servers forward the request.
   */
  shardOf(key: string): number {
    return shardOf(key, this.shards)
  }

  /** The shard's servers according to the latest reply; null before the first reply. */
  newest(shard: ShardPosition): ShardServers | null {
    return this.#newest && this.#withSeeds(learnedFrom(this.#newest, shard))
  }

  /**
   * @param known Servers to query in addition to the seed addresses.
   * @throws LoginError if a server rejects this client; otherwise an Error that lists each failure.
   */
  refresh(
    shard: ShardPosition,
    known: readonly Address[],
    signal: AbortSignal,
  ): Promise<ShardServers> {
    const candidates = this.#candidates(known)
    return new Promise((resolve, reject) => {
      const queries = new AbortController()
      const failures: unknown[] = []
      let fallback: ShardServers | null = null
      let nextCount = 0
      let settledCount = 0
      let hedgeTimer: Timer | null = null

      const finish = (learned: ShardServers | null) => {
        hedgeTimer?.cancel()
        signal.removeEventListener('abort', onAbort)
        queries.abort()
        if (learned) resolve(learned)
        else reject(failures.find((error) => error instanceof LoginError) ?? joined(failures))
      }
      const onAbort = () => finish(null)
      const onSettled = () => {
        if (queries.signal.aborted) return
        settledCount++
        if (settledCount === candidates.length) finish(fallback)
        else askNext()
      }
      const askNext = () => {
        hedgeTimer?.cancel()
        const candidate = candidates[nextCount]
        if (!candidate) return
        const balancer = this.#balancers.indexOf(candidate.address)
        nextCount++
        hedgeTimer = this.#io.timers.after(HEDGE_MS, askNext)
        const { io, address, whom } = candidate
        query(io, address, 'status', whom, QUERY_TIMEOUT_MS, queries.signal)
          .then((reply) => {
            const status = readStatus(reply.lines, whom, address)
            return withReachableMembers(io, status, reply, queries.signal)
          })
          .then((answer) => {
            if (queries.signal.aborted) return
            this.#newest = answer
            const learned = this.#withSeeds(learnedFrom(answer, shard))
            if (learned.leader && balancer !== -1) this.#firstBalancer = balancer
            if (learned.leader) finish(learned)
            else fallback ??= learned
          })
          .catch((error) => failures.push(error))
          .then(onSettled)
      }
      signal.addEventListener('abort', onAbort)
      if (signal.aborted) finish(null)
      else askNext()
    })
  }

  /**
   * Adds the seed servers. If the addresses that members advertise are unreachable from this
   * machine, the seeds are the only route to the cluster.
   */
  #withSeeds({ servers, others, leader }: ShardServers): ShardServers {
    const isNew = (seed: Address) => ![...servers, ...others].some((server) => isSame(server, seed))
    return { servers: [...servers, ...this.#seeds.filter(isNew)], others, leader }
  }

  #candidates(known: readonly Address[]): Candidate[] {
    const first = this.#firstBalancer
    const balancers = [...this.#balancers.slice(first), ...this.#balancers.slice(0, first)]
    const servers = new Map<string, Address>()
    for (const server of [...known, ...this.#seeds]) servers.set(addressText(server), server)
    return [
      ...balancers.map((address) => ({ address, whom: 'load balancer' as const, io: this.#io })),
      ...[...servers.values()].map((address) => ({
        address,
        whom: 'server' as const,
        io: this.#serversIo,
      })),
    ]
  }
}

const isMember = shaped({ id: isName, cip: isName, cport: isPort })
const isShard = shaped({
  members: listOf(isName, MEMBERS_MAX),
  ranges: optional(listOf(isRange, RANGES_MAX)),
})
const STATUS_SHAPE = {
  members: listOf(isMember, MEMBERS_MAX),
  shards: optional(listOf(isShard, MEMBERS_MAX)),
}

/** @throws Error if the reply lists no server. */
function readStatus([line = '']: readonly string[], whom: string, asked: Address): ClusterStatus {
  const who = `${whom} ${addressText(asked)}`
  const status = parseObject(line)
  if (!hasShape(status, STATUS_SHAPE)) throw new Error(`${who} does not speak this protocol`)
  const { members, whyNoLeader } = status as unknown as ClusterStatus
  if (members.length === 0) throw new Error(`${who} knows no server: ${whyNoLeader ?? 'start one'}`)
  return status as unknown as ClusterStatus
}

function learnedFrom(status: ClusterStatus, { index, count }: ShardPosition): ShardServers {
  const { members, shards = [] } = status
  const shard = shards.length === count ? shards[index] : undefined
  const { leader } = shard ?? status
  const named = members.find(({ id }) => id === leader)
  // Servers that are down or have not joined a cluster accept no requests, so they come last.
  const rank = ({ cluster, alive }: (typeof members)[number]) =>
    (alive === false ? 2 : 0) + (cluster === null ? 1 : 0)
  const addressOf = ({ cip, cport }: (typeof members)[number]): Address => {
    return { host: cip, port: cport }
  }
  const ranked = [...members].sort((a, b) => rank(a) - rank(b))
  const isOwn = ({ id }: (typeof members)[number]) => !shard || shard.members.includes(id)
  return {
    servers: ranked.filter(isOwn).map(addressOf),
    others: ranked.filter((member) => !isOwn(member)).map(addressOf),
    leader: named ? addressOf(named) : null,
  }
}

function isSame(a: Address, b: Address): boolean {
  return a.host === b.host && a.port === b.port
}

function joined(failures: readonly unknown[]): Error {
  const words = failures.map((error) => asError(error).message)
  return new Error(words.join('; ') || 'no address was queried')
}

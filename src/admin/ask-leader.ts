/** Sends requests to the leaders of a cluster's shards, and repeats them until a change is made. */
import { askBalancers } from '../client/balancer-client.ts'
import { LoginError } from '../client/login.ts'
import { type Address, sleep } from '../io/io.ts'
import type { ClusterStatus, ShardStatus } from '../protocol/cluster/status.ts'
import { printable } from '../protocol/printable.ts'
import type { Cluster } from './cluster.ts'
import { fetchStatus } from './fetch-status.ts'

const RETRY_MS = 300
/** A change that takes no longer than this is made without a word about waiting. */
const SILENT_MS = 1_000
/** An answer that begins with one of these words means that the change is made for good. */
const DONE = ['done', 'removed']

/**
 * Asks the leader of each shard for a change until all have made it.
 * @param request One line. A leader answers `done <what>` or `waiting <why>`.
 * @throws Error with the reasons why the change is not made everywhere, when the time is over.
 */
export async function changeAllShards(
  cluster: Cluster,
  request: string,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<void> {
  const done = new Set<number>()
  const askAll = async ({ status, shards }: Awaited<ReturnType<typeof fetchShards>>) => {
    const open = shards.filter(({ shard }) => !done.has(shard))
    const whys = await Promise.all(
      open.map(async (known) => {
        const why = await askLeaderOf(cluster, status, known, request, whyNotDone).catch(reasonOf)
        if (why === null) done.add(known.shard)
        return why === null || shards.length === 1 ? why : `shard ${known.shard} has not: ${why}`
      }),
    )
    const left = whys.filter((why) => why !== null)
    return left.length === 0 ? null : left.join('; ')
  }
  const ask = async () => {
    const listed = await fetchShards(cluster)
    const why = await askAll(listed)
    if (why !== null) return why
    // That list may be out of date. The log of shard 0 decides which shards exist.
    const asked = [leaderAddress(listed.status, listed.shards[0] ?? listed.status)]
    return askAll(await fetchShards({ ...cluster, io: cluster.servers, asked, whom: 'server' }))
  }
  await waitUntil(cluster, ask, timeoutMs, say)
}

/**
 * Asks the leader of the first shard for a change until it is made. That may take as long as it goes on:
 * the time counts from the last news.
 * @param request As above.
 */
export async function changeFirstShard(
  cluster: Cluster,
  request: string,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<void> {
  await waitUntil(cluster, () => askFirstShard(cluster, request), timeoutMs, say, true)
}

/** Asks once. @returns why the change is not made yet; null if it is. */
export async function askFirstShard(cluster: Cluster, request: string): Promise<string | null> {
  const { status, shards } = await fetchShards(cluster)
  const [first] = shards
  return first ? askLeaderOf(cluster, status, first, request, whyNotDone) : 'no shard is known'
}

/**
 * For requests that older servers do not know. They answer `ERROR` and no `end`, so a question
 * follows that every version ends.
 */
export function ofNewVersion(request: string): string {
  return `${request}\r\nget-servers`
}

/**
 * Asks the leader of one server's shard for a change until it is made.
 * @param request As above.
 * @param say As for `waitUntil`.
 * @throws Error with the reason why the change is not made, when the time is over.
 */
export async function changeShardOf(
  cluster: Cluster,
  server: string,
  request: string,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<void> {
  let shard = 0
  const ask = async () => {
    const { status, shards } = await fetchShards(cluster)
    // Once it is removed nobody names it any more.
    shard = shards.find(({ members }) => members.includes(server))?.shard ?? shard
    const known = shards.find((each) => each.shard === shard)
    return known ? askLeaderOf(cluster, status, known, request, whyNotDone) : `no shard ${shard}`
  }
  await waitUntil(cluster, ask, timeoutMs, say)
}

/**
 * Asks again and again, and says what it is waiting for.
 * @param ask Resolves with null when there is nothing more to wait for, else with the reason to
 * wait.
 * @param say Receives progress messages.
 * @param isLong Whether the time counts anew with each new reason.
 * @throws Error with the last reason when the time is over; LoginError at once.
 */
export async function waitUntil(
  { io: { clock, timers } }: Cluster,
  ask: () => Promise<string | null>,
  timeoutMs: number,
  say: (line: string) => void,
  isLong = false,
): Promise<void> {
  let startMs = clock.monotonicMs()
  let said = ''
  let last = ''
  for (;;) {
    const told = await ask().catch(reasonOf)
    if (told === null) return
    const why = printable(Buffer.from(told))
    if (isLong && why !== last) {
      if (last !== '') say(why)
      startMs = clock.monotonicMs()
      last = why
    }
    const passedMs = clock.monotonicMs() - startMs
    if (passedMs > timeoutMs) throw new Error(`${why} (given up)`)
    // A reason that differs only in its times and numbers of entries is not written again.
    const news = why.replace(/[\d.,]+ (ms|s|entries)\b/g, '')
    if (!isLong && passedMs > SILENT_MS && news !== said) {
      say(`waiting: ${why}`)
      said = news
    }
    await sleep(timers, RETRY_MS)
  }
}

function whyNotDone([line = '']: string[]): string | null {
  const [word = '', ...why] = line.split(' ')
  if (line === 'ERROR') throw new RefusedError('the leader is too old for this: upgrade it first')
  if (word === 'refused') throw new RefusedError(why.join(' '))
  return DONE.includes(word) ? null : why.join(' ')
}

/**
 * Asks the leader of each shard.
 * @returns the answers, in the order of the shards.
 */
export async function askAllLeaders<T>(
  cluster: Cluster,
  request: string,
  read: (lines: string[]) => T,
): Promise<T[]> {
  const { status, shards } = await fetchShards(cluster)
  const leaderless = shards.find(({ leader }) => leader === null)
  if (leaderless && shards.length > 1) {
    throw new Error(`shard ${leaderless.shard} has no leader: ${leaderless.whyNoLeader}`)
  }
  return Promise.all(shards.map((known) => askLeaderOf(cluster, status, known, request, read)))
}

/** A change that can't be made, however often somebody asks. */
export class RefusedError extends Error {}

type Known = Pick<ShardStatus, 'shard' | 'leader' | 'whyNoLeader' | 'members'>

/** A cluster that is not divided is one shard. */
export async function fetchShards({ io, asked, whom }: Cluster) {
  const status = await fetchStatus(io, asked, whom)
  const { leader, whyNoLeader } = status
  const members = status.members.map(({ id }) => id)
  const shards: readonly Known[] = status.shards ?? [{ shard: 0, leader, whyNoLeader, members }]
  return { status, shards }
}

function leaderAddress(
  { members }: ClusterStatus,
  { leader, whyNoLeader }: Pick<Known, 'leader' | 'whyNoLeader'>,
): Address {
  const member = members.find(({ id }) => id === leader)
  if (!member) throw new Error(`no leader: ${whyNoLeader}`)
  return { host: member.cip, port: member.cport }
}

async function askLeaderOf<T>(
  cluster: Cluster,
  status: ClusterStatus,
  known: Known,
  request: string,
  read: (lines: string[]) => T,
): Promise<T> {
  const address = leaderAddress(status, known)
  // Read here, so that a refusal is not taken for a server that did not answer.
  return read(await askBalancers(cluster.servers, [address], request, (lines) => lines, 'server'))
}

/** The reason why nobody has made a change; asking again would not help without a login. */
function reasonOf(error: Error): string {
  if (error instanceof LoginError || error instanceof RefusedError) throw error
  return error.message
}

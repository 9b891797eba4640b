/** Sends admin requests to shard leaders, and retries them until the change is complete. */

import { askBalancers } from '../client/balancer-client.ts'
import { ClusterIdentity, OtherClusterError } from '../client/cluster/identity.ts'
import { LoginError } from '../client/login.ts'
import { type Address, type Io, sleep } from '../io/io.ts'
import type { ClusterStatus, ShardStatus } from '../protocol/cluster/status.ts'
import { peerAddressOf } from '../protocol/cluster/token.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { printable } from '../protocol/printable.ts'
import type { ClusterAccess } from './cluster.ts'
import { ioForMembers } from './cluster.ts'
import { fetchRoutedStatus } from './fetch-status.ts'

const RETRY_MS = 300
/** No progress is reported for a change that completes within this time. */
const QUIET_MS = 1_000
/** A reply that begins with one of these words means that the change is committed. */
const DONE = ['done', 'removed']

/**
 * Requests a change from the leader of each shard until all have applied it.
 * @param request One line. A leader replies `done <what>` or `waiting <why>`.
 * @throws Error on timeout, with the reason for each pending shard.
 */
export async function changeAllShards(
  cluster: ClusterAccess,
  request: string,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<void> {
  const done = new Set<number>()
  const askAll = async ({ status, shards }: Awaited<ReturnType<typeof fetchShards>>) => {
    const open = shards.filter(({ shard }) => !done.has(shard))
    const reasons = await Promise.all(
      open.map(async (known) => {
        const why = await askLeaderOf(cluster, status, known, request, whyNotDone).catch(reasonOf)
        if (why === null) done.add(known.shard)
        return why === null || shards.length === 1 ? why : `shard ${known.shard} is pending: ${why}`
      }),
    )
    const left = reasons.filter((why) => why !== null)
    return left.length === 0 ? null : left.join('; ')
  }
  const ask = async () => {
    const listed = await fetchShards(cluster)
    const why = await askAll(listed)
    if (why !== null || listed.status.hasToken) return why
    // That list may be out of date. The log of shard 0 decides which shards exist.
    const asked = [leaderAddress(listed.status, listed.shards[0] ?? listed.status)]
    const io = serversOf(cluster, listed.status)
    return askAll(await fetchShards({ ...cluster, io, asked, whom: 'server' }))
  }
  await waitUntil(cluster, ask, timeoutMs, say)
}

/** Sends the request once. @returns why the change is still pending; null if it is complete. */
export async function askFirstShard(
  cluster: ClusterAccess,
  request: string,
  read = whyNotDone,
): Promise<string | null> {
  const { status, shards } = await fetchShards(cluster)
  const [first] = shards
  return first ? askLeaderOf(cluster, status, first, request, read) : 'no shard is known'
}

/** An error may come without `end`, so this appends a request whose reply always has `end`. */
export function withEndMarker(request: string): string {
  return `${request}\r\nget-servers`
}

/**
 * Like `changeAllShards`, but only for the shard that `server` belongs to.
 * @param formerShard The shard to ask if none lists the server.
 */
export async function changeShardOf(
  cluster: ClusterAccess,
  server: string,
  request: string,
  timeoutMs: number,
  say: (line: string) => void,
  formerShard = 0,
): Promise<void> {
  let shard = formerShard
  let last: Awaited<ReturnType<typeof fetchShards>> | null = null
  const ask = async () => {
    // The asked server stops if it is the one that was removed, so remember the leaders.
    const { status, shards } = await fetchShards(cluster).catch((error: Error) => {
      if (!last || error instanceof LoginError) throw error
      return last
    })
    // A removed server is no longer listed, so remember its shard.
    shard = shards.find(({ members }) => members.includes(server))?.shard ?? shard
    const known = shards.find((each) => each.shard === shard)
    if (known?.leader) last = { status, shards }
    return known ? askLeaderOf(cluster, status, known, request, whyNotDone) : `no shard ${shard}`
  }
  await waitUntil(cluster, ask, timeoutMs, say)
}

/** The leader remembers the request for a few seconds, so a failure does not rule out the removal. */
export async function requestRemoval(
  cluster: ClusterAccess,
  server: string,
  timeoutMs: number,
  say: (line: string) => void,
  formerShard = 0,
): Promise<void> {
  const request = `remove-server ${server}`
  await changeShardOf(cluster, server, request, timeoutMs, say, formerShard).catch((error) => {
    throw new Error(
      `${reasonOf(error)}; the removal may still take effect within a few seconds: check raftcached status`,
    )
  })
}

/**
 * Polls until `ask` resolves with null instead of a reason to wait.
 * @param say Receives progress messages.
 * @param isProgress Whether a reason, if it is new, restarts the timeout.
 * @throws Error with the last reason on timeout; LoginError or RefusedError immediately.
 */
export async function waitUntil(
  { io: { clock, timers } }: ClusterAccess,
  ask: () => Promise<string | null>,
  timeoutMs: number,
  say: (line: string) => void,
  isProgress: (why: string) => boolean = () => false,
): Promise<void> {
  let startMs = clock.monotonicMs()
  let lastGist = ''
  let last = ''
  for (;;) {
    const reason = await ask().catch(reasonOf)
    if (reason === null) return
    const why = printable(Buffer.from(reason))
    const isLong = isProgress(why)
    if (isLong && why !== last) {
      if (last !== '') say(why)
      startMs = clock.monotonicMs()
      last = why
    }
    const passedMs = clock.monotonicMs() - startMs
    if (passedMs > timeoutMs) throw new Error(`${why} (given up)`)
    const gist = withoutProgressCounters(why)
    if (!isLong && passedMs > QUIET_MS && gist !== lastGist) {
      say(`waiting: ${why}`)
      lastGist = gist
    }
    await sleep(timers, RETRY_MS)
  }
}

/** Strips durations and entry counts, so that a `waiting` reason is printed only once. */
function withoutProgressCounters(reason: string): string {
  return reason.replace(/[\d.,]+ (ms|s|entries)\b/g, '')
}

export function whyNotDone([line = '']: string[]): string | null {
  const [word = '', ...why] = line.split(' ')
  if (errorReplyOf(line)?.kind === 'unknownCommand')
    throw new RefusedError('the leader is too old for this: upgrade it first')
  if (word === 'refused') throw new RefusedError(why.join(' '))
  return DONE.includes(word) ? null : why.join(' ')
}

/** @returns the reply of each shard's leader, in shard order. */
export async function askAllLeaders<T>(
  cluster: ClusterAccess,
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

/** A permanent rejection: retrying the request cannot help. */
export class RefusedError extends Error {}

type Known = Pick<ShardStatus, 'shard' | 'leader' | 'whyNoLeader' | 'members'>

/** An unsharded cluster counts as one shard. */
export async function fetchShards({ io, asked, whom }: ClusterAccess) {
  const status = await fetchRoutedStatus(io, asked, whom)
  const { leader, whyNoLeader } = status
  const members = status.members.map(({ id }) => id)
  const shards: readonly Known[] = status.shards ?? [{ shard: 0, leader, whyNoLeader, members }]
  return { status, shards }
}

function leaderAddress(
  { members, hasToken }: ClusterStatus,
  { leader, whyNoLeader }: Pick<Known, 'leader' | 'whyNoLeader'>,
): Address {
  const member = members.find(({ id }) => id === leader)
  if (!member) throw new Error(`no leader: ${whyNoLeader}`)
  return hasToken ? peerAddressOf(member) : { host: member.cip, port: member.cport }
}

async function askLeaderOf<T>(
  cluster: ClusterAccess,
  status: ClusterStatus,
  known: Known,
  request: string,
  read: (lines: string[]) => T,
): Promise<T> {
  const address = leaderAddress(status, known)
  const io = serversOf(cluster, status)
  // Parse afterwards, so that a rejection is not mistaken for an unreachable server.
  return read(await askBalancers(io, [address], request, (lines) => lines, 'server'))
}

/** An Io that reaches only servers of the cluster that has sent `status`. */
function serversOf(cluster: ClusterAccess, status: ClusterStatus): Io {
  const { asked } = cluster
  const identity = new ClusterIdentity(asked)
  for (const address of asked) identity.admit(status, address)
  return identity.check(ioForMembers(cluster, status))
}

/** Returns the message of a retryable error, and rethrows any other error. */
function reasonOf(error: Error): string {
  if (error.cause instanceof OtherClusterError) return error.message
  if (error instanceof LoginError || error instanceof RefusedError) throw error
  return error.message
}

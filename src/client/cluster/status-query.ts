/**
 * Asks several addresses for the cluster's status. The next is asked as soon as the previous one
 * fails or knows no leader, or after `HEDGE_MS` without a reply.
 */
import {
  type Address,
  addressText,
  asError,
  type Io,
  type Timer,
  type Timers,
} from '../../io/io.ts'
import type { ClusterStatus } from '../../protocol/cluster/status.ts'
import { type ProcessKind, query } from '../balancer-client.ts'
import { LoginError } from '../login.ts'
import { withReachableMembers } from '../reachable-members.ts'
import { readStatus } from './status-reply.ts'

const QUERY_TIMEOUT_MS = 1_000
const HEDGE_MS = 150

export interface Candidate {
  readonly address: Address
  readonly whom: ProcessKind
  readonly io: Io
}

export interface StatusQuery {
  readonly timers: Timers
  readonly candidates: readonly Candidate[]
  /**
   * A reply without a leader ends the query once this many candidates have answered or failed. The
   * others are asked only while there is no reply at all.
   */
  readonly askedCountMin: number
  /** @returns whether the reply names the leader. @throws Error if the reply is of no use. */
  accept(status: ClusterStatus, from: Candidate): boolean
  readonly signal: AbortSignal
}

/** @throws LoginError if a server rejects this client; otherwise an Error that lists each failure. */
export function queryInTurn(options: StatusQuery): Promise<void> {
  const { timers, candidates, askedCountMin, accept, signal } = options
  return new Promise((resolve, reject) => {
    const queries = new AbortController()
    const failures: unknown[] = []
    let nextCount = 0
    let settledCount = 0
    let hedgeTimer: Timer | null = null

    const finish = (hasReply: boolean) => {
      hedgeTimer?.cancel()
      signal.removeEventListener('abort', onAbort)
      queries.abort()
      if (hasReply) resolve()
      else reject(failures.find((error) => error instanceof LoginError) ?? joined(failures))
    }
    const onAbort = () => finish(false)
    const onSettled = (hasLeader: boolean) => {
      if (queries.signal.aborted) return
      const hasReply = ++settledCount > failures.length
      const isEnough = hasLeader || (hasReply && settledCount >= askedCountMin)
      if (isEnough || settledCount === candidates.length) finish(hasReply)
      else askNext()
    }
    const askNext = () => {
      hedgeTimer?.cancel()
      if (nextCount >= askedCountMin && settledCount > failures.length) return
      const candidate = candidates[nextCount++]
      if (!candidate) return
      hedgeTimer = timers.after(HEDGE_MS, askNext)
      statusOf(candidate, queries.signal)
        .then((status) => !queries.signal.aborted && accept(status, candidate))
        .then(onSettled, (error) => {
          failures.push(error)
          onSettled(false)
        })
    }
    signal.addEventListener('abort', onAbort)
    if (signal.aborted || candidates.length === 0) finish(false)
    else askNext()
  })
}

async function statusOf(
  { io, address, whom }: Candidate,
  signal: AbortSignal,
): Promise<ClusterStatus> {
  const reply = await query(io, address, 'status', whom, QUERY_TIMEOUT_MS, signal)
  const status = readStatus(reply.lines, `${whom} ${addressText(address)}`)
  return withReachableMembers(io, status, reply, signal)
}

function joined(failures: readonly unknown[]): Error {
  const words = failures.map((error) => asError(error).message)
  return new Error(words.join('; ') || 'no address was queried')
}

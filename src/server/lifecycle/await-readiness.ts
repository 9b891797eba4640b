/**
 * Ends the start of a member. In a token cluster, clients know no other server, so they wait in the
 * backlog while there is no leader, or while the data may be outdated.
 */
import { sleep } from '../../io/io.ts'
import { SERVE_REQUEST_TIMEOUT_MS } from '../../options/defaults.ts'
import type { TokenLink } from '../discovery/token/token-link.ts'
import { isSameAddress } from '../members/membership.ts'
import { memberOf } from '../raft/config.ts'
import type { MemberOptions } from './member-options.ts'
import type { MemberState } from './member-state.ts'

/** The limits of the wait: for a leader, and for the decision of a recovered server. */
const LEADER_WAIT_MS = SERVE_REQUEST_TIMEOUT_MS
const DECISION_WAIT_MS = 30_000
const POLL_MS = 5

/** A server that is about to exit never becomes ready. */
export async function awaitReadiness(
  { io, admission }: MemberOptions,
  state: MemberState,
  link: TokenLink | undefined,
): Promise<void> {
  const startMs = io.clock.monotonicMs()
  while (link && !state.isStopped) {
    const isReady = hasLeader(state) && admission.isServing && !state.guard?.isWaiting
    const endMs = startMs + (state.guard?.isWaiting ? DECISION_WAIT_MS : LEADER_WAIT_MS)
    if (!state.guard?.isHalted && (isReady || io.clock.monotonicMs() >= endMs)) break
    await sleep(io.timers, POLL_MS)
  }
  await state.guard?.markServing()
  if (link) link.isStarting = false
}

/** A leader must also have committed its present address, which `invite` puts into the token. */
function hasLeader({ replica, self }: MemberState): boolean {
  if (replica?.raft.config.isForming) return false // it would refuse writes
  if (replica?.raft.role !== 'leader') return Boolean(replica?.raft.leaderId)
  const listed = memberOf(replica.machine.config, self.id)
  return listed !== undefined && isSameAddress(listed, self)
}

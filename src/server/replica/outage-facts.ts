/** Tells the outage watch what a replica knows about its leader and its log. */
import { DEFAULT_TIMING } from '../raft/raft.ts'
import { OutageWatch } from '../requests/outage-watch.ts'
import type { Forwarder } from '../write/forwarder.ts'
import type { Parts } from './parts.ts'

export function watchOutages(parts: Parts, forwarder: Forwarder): OutageWatch {
  const { raft, options, wake } = parts
  const { electionTimeoutMs, quorumTimeoutMs } = options.timing ?? DEFAULT_TIMING
  return new OutageWatch({
    io: options.io,
    timeoutMs: options.requestTimeoutMs,
    noticeMs: Math.max(2 * electionTimeoutMs, quorumTimeoutMs),
    onTimeout: wake,
    facts: {
      hasLeader: () => raft.leaderId !== null,
      contactMs: () => raft.contactMs,
      isPending: () => isPending(parts, forwarder),
      progress: () => raft.term + raft.log.commitIndex + forwarder.answerCount,
    },
  })
}

function isPending({ raft, disk, files }: Parts, forwarder: Forwarder): boolean {
  const { lastIndex, stableIndex, commitIndex } = raft.log
  // A full or lost disk has refusals of its own, which also invalidate cached values.
  if (raft.role === 'leader')
    return lastIndex > commitIndex && disk.acceptsWrites && files.loss === null
  // A follower is not told of commits beyond its own disk, which may be the only slow disk.
  return raft.settledIndex > commitIndex && (stableIndex > commitIndex || forwarder.awaitsAnswer)
}

/**
 * Compares this server's history with those of its peers (keystore/history.ts).
 *
 * Servers whose histories differ ignore each other's messages, so neither overwrites the other. A server
 * that remains the leader therefore has a quorum of its own history. A server that differs from such a
 * leader, and has no other, exits. Without a leader nobody exits, because no side has a majority.
 *
 * Hellos and link checks carry the histories. A hello precedes all entries and snapshots on its stream,
 * so the comparison comes before anything can be overwritten.
 */

import { addressText, type Clock } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { HealthCondition } from '../../protocol/cluster/conditions.ts'
import { atPeerAddress } from '../../protocol/cluster/status.ts'
import { listed } from '../../protocol/words.ts'
import type { AppliedHistory } from '../keystore/history.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import type { HistoryReport } from './peer-messages.ts'

/** A difference from a server that is no member is reported for this long after its last message. */
const REPORTED_MS = 30_000
const DIFFERENCES_MAX = 64

/** A restart would find the same difference. */
export class HistoryError extends Error {
  readonly leaderId: ServerId
  /** The message without its advice. */
  readonly why: string

  constructor(leaderId: ServerId, directory: string) {
    const why = `this server's history differs from that of the leader, server ${leaderId}, as after machines were restored from images of different ages`
    super(
      `${why}. ${directory} is kept, and may have writes that the cluster has lost: move it away, and start this server again with an empty directory; see docs/guides/recover.md#restore-machines-from-images`,
    )
    this.leaderId = leaderId
    this.why = why
  }
}

export interface ComparedReplica {
  readonly raft: Pick<Raft<LogEntry>, 'id' | 'role' | 'leaderId' | 'log' | 'config'>
  readonly machine: { readonly history: AppliedHistory }
}

export interface HistoryChecksOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly directory: string
  readonly quorumTimeoutMs: number
  readonly hasToken?: boolean
  /** Both are null until the server has loaded its data. */
  readonly group: () => string | null
  readonly replica: () => ComparedReplica | null
  readonly onFailure: (error: HistoryError) => void
}

interface Difference {
  /** The peer's checksum, if this server has found the difference itself. */
  readonly disputes: number | undefined
  readonly heardMs: number
  /** Since when the peer has led, while this server has had no leader; otherwise null. */
  readonly leadsSinceMs: number | null
}

export class HistoryChecks {
  readonly #options: HistoryChecksOptions
  readonly #differences = new Map<ServerId, Difference>()

  constructor(options: HistoryChecksOptions) {
    this.#options = options
  }

  differs(id: ServerId): boolean {
    return this.#differences.size > 0 && this.#differences.has(id)
  }

  reportFor(id: ServerId): HistoryReport | undefined {
    const [replica, group] = [this.#options.replica(), this.#options.group()]
    if (!replica || group === null) return undefined
    const { summary } = replica.machine.history
    const { log, role } = replica.raft
    const disputes = this.#differences.get(id)?.disputes
    return {
      ...summary,
      group,
      term: log.termAt(summary.index),
      isLeader: role === 'leader',
      disputes,
    }
  }

  /** Each report is judged anew, so that one wrong message has no lasting effect. */
  receive(id: ServerId, report: HistoryReport | undefined): void {
    const { clock, logger, quorumTimeoutMs, directory, onFailure } = this.#options
    const replica = this.#options.replica()
    const before = this.#differences.get(id)
    this.#differences.delete(id)
    // A recovery, a restore and a new shard each have a new group ID, and begin a new chain.
    if (!replica || report?.group !== this.#options.group()) return
    // The evidence against a peer that stands still may have been compacted since.
    const isFound =
      contradicts(replica, report) ||
      (report.checksum !== 0 && before?.disputes === report.checksum)
    if (!isFound && report.disputes !== replica.machine.history.summary.checksum) return
    const heardMs = clock.monotonicMs()
    const hasLeader = replica.raft.leaderId !== null && replica.raft.leaderId !== id
    const sinceMs =
      before && heardMs - before.heardMs <= 2 * quorumTimeoutMs ? before.leadsSinceMs : null
    const leadsSinceMs = report.isLeader && !hasLeader ? (sinceMs ?? heardMs) : null
    const [oldest = ''] = this.#differences.keys()
    if (this.#differences.size >= DIFFERENCES_MAX) this.#differences.delete(oldest)
    this.#differences.set(id, {
      disputes: isFound ? report.checksum : undefined,
      heardMs,
      leadsSinceMs,
    })
    if (!before)
      logger.error(
        {},
        `the history of server ${id} differs from this server's: ignoring its messages`,
      )
    // A leader without a quorum steps down sooner, so it cannot stop a healthy majority.
    if (leadsSinceMs === null || heardMs - leadsSinceMs < 3 * quorumTimeoutMs) return
    onFailure(new HistoryError(id, directory))
  }

  get conditions(): HealthCondition[] {
    const raft = this.#options.replica()?.raft
    if (!raft) return []
    const servers = [...raft.config.members, ...(raft.config.lost ?? [])]
    const known = this.#options.hasToken ? servers.map(atPeerAddress) : servers
    return [...this.#differences].flatMap(([id, { heardMs }]): HealthCondition[] => {
      const server = known.find((each) => each.id === id)
      if (!server && this.#options.clock.monotonicMs() - heardMs > REPORTED_MS) return []
      const where = server ? `, ${addressText({ host: server.cip, port: server.cport })},` : ''
      const text =
        raft.leaderId === null
          ? `the histories of servers ${listed([id, raft.id].sort())} differ, as after a restore from images: start all voters, so that the majority decides`
          : `the history of server ${id}${where} differs from the leader's, as after a restore from images: move its data directory away, and start it again`
      return [{ code: 'historyDiffers', text }]
    })
  }
}

/** Terms also reveal a difference that is older than the checksums. */
function contradicts(
  { machine: { history }, raft: { log } }: ComparedReplica,
  report: HistoryReport,
): boolean {
  if (history.differsFrom(report)) return true
  if (report.term === 0 || report.index > log.commitIndex) return false
  return report.index < log.base.index
    ? report.term > log.base.term
    : report.term !== log.termAt(report.index)
}

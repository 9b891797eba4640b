/** Puts together what a server knows of its cluster, for `store status` and others who ask. */

import type { Report } from '../../protocol/cluster/balancer.ts'
import { noted } from '../../protocol/cluster/conditions.ts'
import type { ClusterStatus, MemberStatus, ReadMode } from '../../protocol/cluster/status.ts'
import { diskFaults } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import type { DiskConditions } from './disk-conditions.ts'
import type { Members } from './members.ts'
import { SILENT_MS } from './membership.ts'

export interface ClusterStatusFacts {
  readonly clusterId: string
  readonly raft: Raft<LogEntry>
  readonly members: Members
  readonly conditions: DiskConditions
  readonly readMode: ReadMode
  readonly report: Omit<Report, 'requestCount' | 'life'>
  readonly nowMs: number
}

export function clusterStatus(facts: ClusterStatusFacts): ClusterStatus {
  const { clusterId: cluster, raft, members, readMode: reads } = facts
  const { leaderId } = raft
  return {
    cluster,
    leader: leaderId,
    whyNoLeader: leaderId === null ? 'none is known here' : null,
    membership: raft.role === 'leader' ? members.why : null,
    reads,
    members: raft.config.members.map(({ id, cip, cport, sip, sport, voter }): MemberStatus => {
      const place = { id, cip, cport, sip, sport, voter, cluster }
      return id === raft.id
        ? { ...place, ...ownStatus(facts) }
        : { ...place, ...peerStatus(facts, id) }
    }),
    ...(raft.config.floor === 1 ? { isSingle: true } : {}),
  }
}

type Standing = Omit<MemberStatus, 'id' | 'cip' | 'cport' | 'sip' | 'sport' | 'voter' | 'cluster'>

function ownStatus({ raft, report, members, conditions }: ClusterStatusFacts): Standing {
  const { term, lastTerm, lastIndex, commitIndex, appliedIndex } = report
  const isLeader = raft.role === 'leader'
  return {
    role: raft.role,
    term,
    lastTerm,
    lastIndex,
    commitIndex,
    appliedIndex,
    lastHeardMsAgo: 0,
    alive: true,
    ...(isLeader ? { ...members.noteOf(raft.id), lagBytes: 0 } : noted(diskFaults(conditions.own))),
  }
}

/** Only a leader knows more about the other servers than their addresses. */
function peerStatus({ raft, members, nowMs }: ClusterStatusFacts, id: string): Standing {
  const progress = raft.progressOf(id)
  const silentMs = progress ? nowMs - progress.contactMs : null
  return {
    role: id === raft.leaderId ? 'leader' : null,
    term: null,
    lastTerm: null,
    commitIndex: null,
    appliedIndex: null,
    lastIndex: progress?.matchIndex ?? null,
    lastHeardMsAgo: silentMs === null ? null : Math.round(silentMs),
    alive: silentMs === null ? null : silentMs < SILENT_MS,
    ...(raft.role === 'leader'
      ? { ...members.noteOf(id), lagBytes: members.lagBytesOf(id) }
      : noted([])),
  }
}

/** Builders for cluster observations. The defaults describe three healthy servers. */

import type { Observation, QueryFailure, Sample } from '../../../src/admin/observation.ts'
import { type ConditionCode, type Noted, noted } from '../../../src/protocol/cluster/conditions.ts'
import type { ClusterStatus, MemberStatus } from '../../../src/protocol/cluster/status.ts'

export const LOGIN: QueryFailure = { code: 'loginRequired', text: 'wants a login' }
export const REFUSED: QueryFailure = {
  code: 'serverUnreachable',
  text: "can't be reached (ECONNREFUSED)",
}

export function member(at: number, overrides: Partial<MemberStatus> = {}): MemberStatus {
  return {
    id: `0000000${at}`,
    cip: '10.0.0.1',
    cport: 7000 + at,
    sip: '10.0.0.1',
    sport: 6000 + at,
    cluster: 'c1',
    role: at === 1 ? 'leader' : 'follower',
    voter: true,
    term: 3,
    lastTerm: 3,
    lastIndex: 1_000,
    commitIndex: 1_000,
    appliedIndex: 1_000,
    lastHeardMsAgo: 100,
    alive: true,
    note: null,
    ...overrides,
  }
}

export function withCondition(code: ConditionCode, text: string): Noted {
  return noted([{ code, text }])
}

export function status(overrides: Partial<ClusterStatus> = {}): ClusterStatus {
  return {
    cluster: 'c1',
    leader: '00000001',
    whyNoLeader: null,
    membership: 'every server is a voter',
    reads: 'quorum',
    members: [member(1), member(2), member(3)],
    ...overrides,
  }
}

/** The status that one server reports directly. */
export function reportedBy(at: number, status: ClusterStatus): Observation['told'] {
  return new Map([[`0000000${at}`, status]])
}

export function sample(
  atMs: number,
  stats: Readonly<Record<string, number | string>> = {},
): Sample {
  const all = { pid: 1, cmd_get: 0, cmd_set: 0, curr_items: 0, bytes: 0, limit_maxbytes: 0 }
  const texts = Object.entries({ ...all, ...stats }).map(
    ([name, value]) => [name, String(value)] as const,
  )
  return { atMs, stats: new Map(texts) }
}

export function observation(overrides: Partial<Observation> = {}): Observation {
  return {
    status: status(),
    answering: new Set(),
    told: new Map(),
    balancers: [{ host: '10.0.0.9', port: 5002, failure: null, status: null }],
    samples: new Map(),
    before: new Map(),
    silences: new Map(),
    ...overrides,
  }
}

/** What servers report to a load balancer. */

import { encodeDatagram, type Report } from '../../../src/protocol/cluster/balancer.ts'
import { PROTOCOL } from '../../../src/protocol/cluster/versions.ts'

/** The report of a server that has no data. */
export function emptyReport(id: string, host = id, cport = 7001, sport = 6001): Report {
  return {
    id,
    cip: host,
    cport,
    sip: host,
    sport,
    cluster: null,
    role: 'follower',
    voter: false,
    term: 0,
    leader: null,
    lastTerm: 0,
    lastIndex: 0,
    commitIndex: 0,
    appliedIndex: 0,
    requestCount: 0,
    protocol: PROTOCOL,
  }
}

/** The datagram with which a voter registers. */
export function registration(
  id: string,
  cluster: string | null,
  differs: Partial<Report> = {},
): Buffer {
  const log = { lastTerm: 2, lastIndex: 9, commitIndex: 9, appliedIndex: 9 }
  const server = { ...emptyReport(id, id, 1, 1), cluster, voter: true, term: 2, ...log, ...differs }
  return encodeDatagram({ type: 'register', place: 0, server })
}

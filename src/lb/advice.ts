/**
 * Advice for operators about a rejected server, or a missing leader that needs their action. Pure.
 *
 * A load balancer can't know whether missing data is lost or only late. So each message first says
 * what to start, and then which directories to remove if the data is lost, so that the remaining
 * servers bootstrap a new cluster. That does not apply to a shard while other shards have data.
 */
import { addressText } from '../io/io.ts'
import type { Report } from '../protocol/cluster/balancer.ts'
import { isSuccessor } from '../protocol/cluster/cluster-id.ts'
import { describeAwaitedBootstrap } from '../protocol/cluster/status.ts'
import type { Incarnation } from './duplicate-servers.ts'

/** How to compare two clusters' data. A mistake may have bootstrapped or recovered the wrong one. */
const COMPARE =
  '"raftcached status --verbose --server HOST:PORT" shows the cluster and the item count of a running server, and "raftcached log DIR" the latest writes in a data directory'

interface Facts {
  readonly cluster: string
  /** The ID of the server that may bootstrap the cluster; null once the cluster exists. */
  readonly formedBy: string | null
  /** The load balancer's data directory. */
  readonly directory: string
  /** The latest report of each registered server. */
  readonly reports: readonly Report[]
}

/** What to do when no registered server has the cluster's data. */
export function adviceOnData(facts: Facts, isSharded: boolean): string {
  const { cluster, formedBy, directory, reports } = facts
  const others = foreignServers(cluster, reports)
  const former = reports.find((report) => report.id === formedBy && !others.includes(report))
  if (former) return former.waits ?? describeAwaitedBootstrap(former.id)
  const [other] = others
  if (other) {
    const those = `${serversText(others)} of cluster ${other.cluster}`
    return `this load balancer belongs to cluster ${cluster}, and only ${those} register: to serve that one, remove the load balancer's data directory, ${directory}, and start it again; first check which cluster has your data: ${COMPARE}`
  }
  const missing =
    formedBy === null
      ? `no server with data of cluster ${cluster} registers`
      : `waiting for server ${formedBy}, which was chosen to bootstrap the cluster`
  // These servers joined the cluster without data, and would wait for its data for ever.
  const joined = reports.filter((report) => report.cluster === cluster).map(directoryOf)
  const more = joined.length === 0 ? '' : `, and those of ${joined.join(', ')}`
  const them = joined.length === 0 ? 'it' : 'all of them'
  const lost = isSharded ? 'the data of every shard' : 'it'
  return `${missing}: start the servers that have the data, or wait while they load it; only if ${lost} is lost, remove the load balancer's data directory, ${directory}${more}, and start ${them} again: a new cluster forms; first check that no server has your data: ${COMPARE}`
}

/** What to do when no server has a shard's data, while other shards have theirs. */
export function adviceOnShard(shard: number): string {
  return `no server with its data has registered: start its servers; only if all of their data is lost, give up its items with "raftcached recover --lost ${shard}"`
}

/** What to do when some servers have the cluster's data, but have had no leader for a while. */
export function adviceOnLeader(facts: Facts): string {
  return `${describeForeignServers(facts)}; start the servers that are missing, and if the data of most voters seems lost, run "raftcached status" on another machine, and then see "raftcached recover --help"`
}

/** A message suffix that lists servers of other clusters; empty if there are none. */
export function describeForeignServers({ cluster, reports }: Facts): string {
  const others = foreignServers(cluster, reports)
  return others.length === 0 ? '' : `; ${serversText(others)} of another cluster`
}

function foreignServers(cluster: string, reports: readonly Report[]): Report[] {
  return reports.filter((report) => report.cluster !== null && report.cluster !== cluster)
}

function serversText(reports: readonly Report[]): string {
  return `${reports.length === 1 ? 'server' : 'servers'} ${reports.map(({ id }) => id).join(', ')}`
}

/** The server and its data directory. */
function directoryOf({ id, cip, cport, directory }: Report): string {
  return `server ${id} at ${addressText({ host: cip, port: cport })}${directory ? `, ${directory}` : ''}`
}

/** Why a server of another cluster may not register. */
export function refusalOfForeign({ cluster, directory }: Report, ours: string): string {
  const theirs = cluster ?? ''
  const away = `check which cluster has your data (${COMPARE}); only if it is ${ours}, move this server's data directory${directory ? `, ${directory},` : ''} away, and it joins as a new server`
  if (isSuccessor(ours, theirs)) {
    return `cluster ${theirs} was recovered without it, as ${ours}: ${away}`
  }
  if (isSuccessor(theirs, ours)) {
    return `it was recovered as ${theirs}, but cluster ${ours} has a leader and lost nothing: ${away}`
  }
  return `it belongs to cluster ${theirs}, this load balancer to ${ours}: give it a load balancer of its own, or ${away}`
}

export function refusalOfDuplicate({ report, copyOf }: Incarnation): string {
  return `server ${report.id} is already running at ${copyOf ? locationOf(copyOf) : '?'}: what is in ${report.directory ?? 'the data directory'} is a copy of its data, and can't be used; to add a server, start this one with an empty data directory; keep the copy unless "raftcached log DIR" shows that the running server has its latest writes`
}

/** A process's address and data directory. */
export function locationOf({ from, report: { directory } }: Incarnation): string {
  return `${addressText(from)}${directory ? `, ${directory}` : ''}`
}

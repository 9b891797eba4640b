/**
 * Cluster IDs and recovery epochs.
 *
 * A new cluster's ID is `<hex digits>`. Recovery without a quorum (`raftcached recover`) appends an
 * epoch and the surviving server's ID: `<hex digits>.<epoch>-<server>`. A higher epoch supersedes a
 * lower one and excludes its members. Two survivors that are recovered separately form two
 * clusters, which never communicate.
 */

const RECOVERED = /\.(\d+)-[0-9a-z]+$/

/** 0 for a cluster that was never recovered. */
export function epochOf(clusterId: string): number {
  return Number(RECOVERED.exec(clusterId)?.[1] ?? 0)
}

export function nextEpoch(clusterId: string, survivor: string): string {
  return `${originOf(clusterId)}.${epochOf(clusterId) + 1}-${survivor}`
}

/** Whether `clusterId` is the cluster `other` after one or more recoveries. */
export function isSuccessor(clusterId: string, other: string): boolean {
  return originOf(clusterId) === originOf(other) && epochOf(clusterId) > epochOf(other)
}

/** The recovery suffix; empty for a cluster that was never recovered. */
export function recoveryOf(clusterId: string): string {
  return clusterId.slice(originOf(clusterId).length)
}

/** The ID without its recovery suffix. */
export function originOf(clusterId: string): string {
  return clusterId.replace(RECOVERED, '')
}

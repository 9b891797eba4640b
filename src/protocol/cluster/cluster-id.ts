/**
 * Cluster ids, and how they change when a cluster is recovered.
 *
 * A new cluster's id is `<hex digits>`. A recovery without a quorum (`store recover`) appends an
 * epoch and the id of the server that survived: `<hex digits>.<epoch>-<server>`. The cluster with
 * the higher epoch replaces the one with the lower epoch, whose members do not belong to it any
 * more. If two survivors are recovered separately they form two clusters, which never talk to each
 * other.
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

/** The part that recoveries appended to the id; empty for a cluster that was never recovered. */
export function recoveryOf(clusterId: string): string {
  return clusterId.slice(originOf(clusterId).length)
}

/** The id without what recoveries have appended to it. */
export function originOf(clusterId: string): string {
  return clusterId.replace(RECOVERED, '')
}

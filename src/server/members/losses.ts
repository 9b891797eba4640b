/**
 * Remembers members that were removed after they died without a graceful stop. Pure.
 *
 * The removal makes the group look healthy again, although the cluster has a server fewer than its
 * operator provided. So the configuration lists the server for an hour, or until it is replaced or
 * the operator confirms its removal.
 *
 * A replacement has another ID, and may have another address, join another shard, or join before
 * the removal. A server therefore counts as replaced once the whole cluster is as large as before.
 */
import { atPeerAddress, type LostServerStatus } from '../../protocol/cluster/status.ts'
import type { Config, ConfigMember, LostServer, ServerId } from '../raft/types.ts'
import { isSameAddress, MEMBERS_MAX } from './membership.ts'

export const LOST_MS = 3_600_000

export interface Census {
  /** The cluster's time. */
  readonly unixMs: number
  /** The number of members of other shards. */
  readonly elsewhereCount: number
}

/** How many servers the cluster would have if this shard had lost none. */
export function fullSizeOf(config: Config, { elsewhereCount }: Census): number {
  return elsewhereCount + config.members.length + (config.lost?.length ?? 0)
}

/**
 * @param config The configuration without the member.
 * @param clusterSize The result of `fullSizeOf` when the member last responded.
 */
export function withLoss(
  config: Config,
  { id, cip, cport, sip, sport }: ConfigMember,
  clusterSize: number,
  census: Census,
): Config {
  const removedMs = Math.floor(census.unixMs)
  const server: LostServer = { id, cip, cport, sip, sport, removedMs, clusterSize }
  const lost = [...(config.lost ?? []), server].slice(-MEMBERS_MAX)
  return withoutResolvedLosses({ ...config, lost }, census)
}

/** Accepts that the cluster stays smaller by this server. */
export function withoutLoss(config: Config, id: ServerId): Config {
  const others = (config.lost ?? []).filter((server) => server.id !== id)
  return withLost(
    config,
    others.map((server) => ({ ...server, clusterSize: server.clusterSize - 1 })),
  )
}

/** Drops expired and replaced servers, the oldest first. Returns `config` itself if none is. */
export function withoutResolvedLosses(config: Config, census: Census): Config {
  const { members, lost = [] } = config
  const expired = lost.find((server) => isExpired(server, census.unixMs))
  if (expired) return withoutResolvedLosses(withoutLoss(config, expired.id), census)
  const size = census.elsewhereCount + members.length
  const open: LostServer[] = []
  for (const server of lost.toReversed()) {
    const isBack = members.some((each) => each.id === server.id || isSameAddress(each, server))
    if (!isBack && size + open.length < server.clusterSize) open.unshift(server)
  }
  return open.length === lost.length ? config : withLost(config, open)
}

export function lostServerStatuses(
  { lost = [] }: Config,
  unixMs: number,
  hasToken = false,
): LostServerStatus[] {
  return lost
    .filter((server) => !isExpired(server, unixMs))
    .map((server) => (hasToken ? atPeerAddress(server) : server))
    .map(({ id, cip, cport, removedMs }) => {
      return { id, cip, cport, removedMsAgo: Math.max(0, Math.floor(unixMs - removedMs)) }
    })
}

/** A time far in the future came from a wrong clock, and must not keep the server listed. */
function isExpired({ removedMs }: LostServer, unixMs: number): boolean {
  return Math.abs(unixMs - removedMs) >= LOST_MS
}

function withLost({ lost: _lost, ...config }: Config, lost: readonly LostServer[]): Config {
  return lost.length === 0 ? config : { ...config, lost }
}

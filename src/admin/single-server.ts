/** The facts about a `serve` that has no other member: `singleServer` in docs/reference/status.md. Pure. */

import { addressText } from '../io/io.ts'
import type { ServerKind } from '../options/advice.ts'
import { unescapeKey } from '../protocol/escaped-key.ts'
import { textOf } from '../protocol/latin1.ts'
import type { Observation } from './observation.ts'
import type { Settings, StoreFacts } from './store-facts.ts'

/** Unknown values are null. */
export interface SingleServer extends StoreFacts {
  /** Where it listens for clients: `host:port`, or the path of a Unix socket. */
  readonly address: string | null
  /** Its path; null for a user who is not an administrator. */
  readonly dataDirectory: string | null
  /** Whether the server supports `raftcached invite`. */
  readonly canInvite: boolean
}

/** A server with a load balancer is part of a cluster, even while it is the only member. */
export function isSingleServer({
  status,
  samples,
}: Pick<Observation, 'status' | 'samples'>): boolean {
  const { members, shards, server, leader, isStandalone, hasToken } = status
  if (shards || members.length !== 1 || server === undefined || leader !== server) return false
  // Before version 0.5, only its statistics show that a server is standalone.
  return isStandalone || hasToken || samples.get(server)?.stats.get('load_balancers') === '-'
}

export function serverKindOf(observation: Observation): ServerKind {
  const { hasToken, hasPeerList, isStandalone } = observation.status
  if (hasToken) return hasPeerList ? 'peers' : 'token'
  return isStandalone || isSingleServer(observation) ? 'standalone' : 'dedicated'
}

export function singleServerOf(observation: Observation, store: StoreFacts): SingleServer | null {
  if (!isSingleServer(observation)) return null
  const { status, settings } = observation
  const directory = settings?.get('data_directory')
  return {
    address: settings ? addressIn(settings) : null,
    ...store,
    dataDirectory: directory ? textOf(unescapeKey(directory)) : null,
    canInvite: status.isStandalone === true || status.hasToken === true,
  }
}

function addressIn(settings: Settings): string | null {
  const socket = settings.get('domain_socket') ?? 'NULL'
  if (socket !== 'NULL') return textOf(socket)
  const host = settings.get('inter')
  return host ? addressText({ host, port: Number(settings.get('tcpport')) }) : null
}

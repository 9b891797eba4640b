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
  /** Always true: the server supports `raftcached invite`. */
  readonly canInvite: true
}

/** A server with a load balancer is part of a cluster, even while it is the only member. */
export function isSingleServer({ status }: Pick<Observation, 'status'>): boolean {
  const { members, server, leader, isStandalone = false, hasToken = false } = status
  return (isStandalone || hasToken) && members.length === 1 && leader === server
}

export function serverKindOf({ status }: Observation): ServerKind {
  const { hasToken, hasPeerList, isStandalone } = status
  if (hasToken) return hasPeerList ? 'peers' : 'token'
  return isStandalone ? 'standalone' : 'dedicated'
}

export function singleServerOf(observation: Observation, store: StoreFacts): SingleServer | null {
  if (!isSingleServer(observation)) return null
  const { settings } = observation
  const directory = settings?.get('data_directory')
  return {
    address: settings ? addressIn(settings) : null,
    ...store,
    dataDirectory: directory ? textOf(unescapeKey(directory)) : null,
    canInvite: true,
  }
}

function addressIn(settings: Settings): string | null {
  const socket = settings.get('domain_socket') ?? 'NULL'
  if (socket !== 'NULL') return textOf(socket)
  const host = settings.get('inter')
  return host ? addressText({ host, port: Number(settings.get('tcpport')) }) : null
}

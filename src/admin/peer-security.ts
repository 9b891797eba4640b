/** Describes cluster keys and dropped peer traffic for `raftcached status`. Pure. */

import { addressText } from '../io/io.ts'
import {
  DROP_REASONS,
  type DropReason,
  type PeerTransportStatus,
} from '../protocol/cluster/status.ts'
import { compareText, groupedDigits } from '../protocol/words.ts'
import type { Observation } from './observation.ts'

/** The peer transport status of a server or load balancer; `gate` is its JSON field name. */
export interface NamedPeerTransport {
  readonly name: string
  readonly gate: PeerTransportStatus
}

export function peerTransportsOf({ told, balancers }: Observation): NamedPeerTransport[] {
  const servers = [...told].sort(([a], [b]) => compareText(a, b))
  const others = balancers.map((each) => [addressText(each), each.status] as const)
  return [...servers, ...others].flatMap(([name, status]) => {
    return status?.gate ? [{ name, gate: status.gate }] : []
  })
}

/** One line per key set, if any process has a key, and one per process that dropped traffic. */
export function describePeerTransports(all: readonly NamedPeerTransport[]): string[] {
  const hasKeys = all.some(({ gate }) => gate.keys.length > 0)
  const texts = hasKeys ? [...new Set(all.map(({ gate }) => describeKeys(gate)))] : []
  const keys = texts.map((text) => {
    return `${text}: ${namesOf(all.filter(({ gate }) => describeKeys(gate) === text))}`
  })
  return [...keys, ...all.flatMap(describeDropped)]
}

function describeKeys({ keys: [first, ...others], acceptsPlain }: PeerTransportStatus): string {
  if (first === undefined) return 'no cluster key'
  const accepted = [...others, ...(acceptsPlain ? ['plain'] : [])]
  return `cluster key ${first}${accepted.length === 0 ? '' : `, accepts ${accepted.join(' and ')} too`}`
}

function describeDropped({ name, gate: { dropped } }: NamedPeerTransport): string[] {
  const counts = Object.entries(DROP_REASONS).flatMap(([reason, text]) => {
    const count = dropped[reason as DropReason] ?? 0
    return count === 0 ? [] : `${groupedDigits(count)} ${text}`
  })
  return counts.length === 0 ? [] : [`dropped by ${name}: ${counts.join(', ')}`]
}

/** Lists the senders whose traffic is dropped because of a cluster key mismatch. */
export function describeKeyMismatches(all: readonly NamedPeerTransport[]): string[] {
  return [...new Set(all.map(({ gate }) => gate.keys[0]))].flatMap((key) => {
    const senders = all.filter(({ gate }) => gate.keys[0] === key)
    const maySendPlain = senders.every(({ gate }) => gate.acceptsPlain)
    const rejecting = all.filter(({ gate }) => {
      return !gate.keys.includes(key ?? '') && !(maySendPlain && gate.acceptsPlain)
    })
    if (rejecting.length === 0) return []
    const how = key === undefined ? 'without a key' : `with key ${key}`
    return `traffic sent by ${namesOf(senders)} ${how} is dropped by ${namesOf(rejecting)}: give all the same cluster key`
  })
}

function namesOf(some: readonly NamedPeerTransport[]): string {
  return some.map(({ name }) => name).join(', ')
}

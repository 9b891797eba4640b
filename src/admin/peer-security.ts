/** What `store status` says of cluster keys, and of what members have dropped. Pure. */

import { addressText } from '../io/io.ts'
import { DROP_REASONS, type DropReason, type GateStatus } from '../protocol/cluster/status.ts'
import type { Observation } from './observation.ts'

/** A server or a load balancer that has told it. */
export interface NamedGate {
  readonly name: string
  readonly gate: GateStatus
}

/** Old versions do not report it, and have no cluster key. */
const OPEN_GATE = { keys: [], acceptsPlain: true, dropped: {} }

export function gatesOf({ told, balancers }: Observation): NamedGate[] {
  const servers = [...told].sort(([a], [b]) => a.localeCompare(b))
  const others = balancers.map((each) => [addressText(each), each.status] as const)
  return [...servers, ...others].flatMap(([name, status]) => {
    return status ? [{ name, gate: status.gate ?? OPEN_GATE }] : []
  })
}

/** A line for those that have the same keys, unless nobody has any, and one for each that has dropped something. */
export function describeGates(all: readonly NamedGate[]): string[] {
  const hasKeys = all.some(({ gate }) => gate.keys.length > 0)
  const texts = hasKeys ? [...new Set(all.map(({ gate }) => describeKeys(gate)))] : []
  const keys = texts.map((text) => {
    return `${text}: ${namesOf(all.filter(({ gate }) => describeKeys(gate) === text))}`
  })
  return [...keys, ...all.flatMap(describeDropped)]
}

function describeKeys({ keys: [first, ...others], acceptsPlain }: GateStatus): string {
  if (first === undefined) return 'no cluster key'
  const accepted = [...others, ...(acceptsPlain ? ['plain'] : [])]
  return `cluster key ${first}${accepted.length === 0 ? '' : `, accepts ${accepted.join(' and ')} too`}`
}

function describeDropped({ name, gate: { dropped } }: NamedGate): string[] {
  const counts = Object.entries(DROP_REASONS).flatMap(([reason, text]) => {
    const count = dropped[reason as DropReason] ?? 0
    return count === 0 ? [] : `${count.toLocaleString('en-US')} ${text}`
  })
  return counts.length === 0 ? [] : [`dropped by ${name}: ${counts.join(', ')}`]
}

/** Says who can't hear whom, because of their keys. */
export function unheardSenders(all: readonly NamedGate[]): string[] {
  return [...new Set(all.map(({ gate }) => gate.keys[0]))].flatMap((key) => {
    const senders = all.filter(({ gate }) => gate.keys[0] === key)
    const maySendPlain = senders.every(({ gate }) => gate.acceptsPlain)
    const deaf = all.filter(({ gate }) => {
      return !gate.keys.includes(key ?? '') && !(maySendPlain && gate.acceptsPlain)
    })
    if (deaf.length === 0) return []
    const how = key === undefined ? 'without a key' : `with key ${key}`
    return `what ${namesOf(senders)} sent ${how} is dropped by ${namesOf(deaf)}: give all the same --cluster-key`
  })
}

function namesOf(some: readonly NamedGate[]): string {
  return some.map(({ name }) => name).join(', ')
}

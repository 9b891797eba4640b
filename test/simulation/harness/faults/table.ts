/**
 * The table of all faults: when each applies, what triggers it, and what it does.
 *
 * A plan turns some rows on. A trigger fires at random times, periodically, at the start, or after an
 * event such as a Raft transition, a fill or a step of a migration. A preset's script or a scenario can
 * also inject any row. Bits flip on no more disks than the cluster can lose.
 */
import type { Action, Feature, Setup } from '../plans/plan.ts'
import { hasLeases } from '../plans/plan.ts'
import * as clocks from './actions/clocks.ts'
import * as copies from './actions/copied-disk.ts'
import * as dataLoss from './actions/data-loss.ts'
import * as disks from './actions/disks.ts'
import * as fills from './actions/fills.ts'
import { reorderBatches } from './actions/forwarding.ts'
import * as holders from './actions/holders.ts'
import * as leases from './actions/leases.ts'
import * as migrations from './actions/migrations.ts'
import * as network from './actions/network.ts'
import * as processes from './actions/processes.ts'
import { disturbRelay } from './actions/relays.ts'
import { loadSlowly } from './actions/slow-loading.ts'
import { strandReaders } from './actions/stranded-readers.ts'
import { onAll, onAny, onBalancer, onLeader, onRunning, type Strike } from './actions/targets.ts'
import type { FaultAction, FaultEvent } from './context.ts'

type Trigger =
  | { readonly kind: 'random'; readonly weight: number; readonly weightWithLeases: number }
  | { readonly kind: 'periodic'; readonly pauseMs: readonly [number, number] }
  | { readonly kind: 'event'; readonly event: FaultEvent }
  /** The fault begins when the faults start. */
  | { readonly kind: 'start' }
  /** The fault is useful only as a part of a script, and is never drawn. */
  | { readonly kind: 'script' }

type Need = (setup: Setup) => boolean

interface Fault {
  readonly trigger: Trigger
  readonly action: FaultAction
  /** The fault applies to the plans that meet all of these. */
  readonly needs: readonly Need[]
}

const RANDOM: Trigger = { kind: 'random', weight: 3, weightWithLeases: 3 }
/** For the faults that cause long outages, or concern only clients. */
const SELDOM: Trigger = { kind: 'random', weight: 1, weightWithLeases: 1 }
/** For the faults that expose an overlong lease. */
const OFTEN_WITH_LEASES: Trigger = { kind: 'random', weight: 3, weightWithLeases: 12 }
const AT_START: Trigger = { kind: 'start' }
const BY_SCRIPT: Trigger = { kind: 'script' }
const every = (...pauseMs: [number, number]): Trigger => ({ kind: 'periodic', pauseMs })
const at = (event: FaultEvent): Trigger => ({ kind: 'event', event })

const PEERS: Need = ({ topology }) => topology.kind !== 'standalone'
const TOKEN: Need = ({ topology }) => topology.kind === 'token'
const BALANCER: Need = ({ topology }) => topology.balancers > 0
const SHARDS: Need = ({ topology }) => topology.shards > 1
const SPARE_SERVERS: Need = ({ topology }) => topology.servers > 3
const READERS: Need = ({ clients }) => clients.includes('readers') || clients.includes('cache')
/** Small disks have too little free space beyond the reserve. */
const RESERVE: Need = ({ settings, features }) =>
  (Boolean(settings.limits?.diskReserveBytes) || features.includes('low disks')) &&
  !features.includes('small disks')
const KNOWN_KEYS: Need = ({ clients }) => clients.includes('known keys')
const HOLDERS: Need = ({ clients }) => clients.includes('steady readers')
const LEASES: Need = hasLeases
const CACHE_LEASES = feature('cache leases')
const CACHE_MODE = feature('cache mode')

const ROWS = {
  // Processes
  kill: row(RANDOM, onRunning(processes.kill)),
  'kill leader': row(RANDOM, onLeader(processes.kill), PEERS),
  'kill all': row(SELDOM, onAll(processes.kill), PEERS),
  'clean stop': row(RANDOM, onRunning(processes.stopCleanly)),
  'power loss': row(RANDOM, onRunning(processes.losePower)),
  'power loss of all': row(SELDOM, onAll(processes.losePower), PEERS),
  pause: row(RANDOM, onRunning(processes.pause)),
  'pause leader': row(OFTEN_WITH_LEASES, onLeader(processes.pause), PEERS),
  'long pause': row(BY_SCRIPT, processes.pauseForLong),
  'lost quorum': row(SELDOM, onAny(processes.killPeers), PEERS),
  'crash at a transition': row(at('transition'), onRunning(processes.crashBriefly)),
  upgrade: row(RANDOM, onRunning(processes.upgrade), feature('older version')),
  'return under load': row(RANDOM, processes.returnUnderLoad, PEERS),
  'scale down': row(RANDOM, processes.scaleDown, SPARE_SERVERS),
  'slow loading': row(RANDOM, loadSlowly),
  'disturbed relay': row(RANDOM, disturbRelay, TOKEN),

  // Load balancers
  'balancer kill': row(RANDOM, onBalancer(processes.kill), BALANCER),
  'balancer pause': row(RANDOM, onBalancer(processes.pause), BALANCER),
  'balancer absent': row(RANDOM, onBalancer(processes.killForLong), BALANCER),
  'balancers lost': row(BY_SCRIPT, processes.loseBalancers, BALANCER),
  'balancer replaced': row(RANDOM, processes.replaceBalancer, BALANCER),

  // The network
  partition: row(RANDOM, network.partition),
  isolate: row(OFTEN_WITH_LEASES, onLeader(network.isolate), PEERS),
  'one-way cut': row(RANDOM, network.cutOneWay, PEERS),
  'cut link': row(SELDOM, network.cutLink),
  'thin link': row(SELDOM, network.thinLink),
  'deaf leader': row(SELDOM, onLeader(network.deafen), PEERS),
  loss: row(RANDOM, network.losePackets),
  delay: row(RANDOM, network.delayPackets),
  doubling: row(RANDOM, network.doublePackets, PEERS),
  'late votes': row(RANDOM, network.delayVotes, PEERS),
  'stream break': row(RANDOM, network.breakStream),
  'client streams break': row(SELDOM, network.breakClientStreams),
  'lost replies': row(SELDOM, network.loseReplies),
  'stream stall': row(RANDOM, network.stallStream),
  'forgotten streams': row(RANDOM, network.forgetStreams),
  'blocked port': row(RANDOM, network.blockPeerPort, PEERS),
  'unanswered names': row(RANDOM, network.silenceNames, PEERS),
  'reordered batches': row(AT_START, reorderBatches, PEERS),
  'stranded readers': row(every(2_000, 12_000), strandReaders, PEERS, READERS),

  // Disks
  'sync failure': row(RANDOM, onRunning(disks.failSync)),
  'write failure': row(RANDOM, onRunning(disks.failWrite)),
  'failed disk': row(BY_SCRIPT, onRunning(disks.failAll)),
  'disk full': row(RANDOM, onRunning(disks.fill)),
  'disk taken': row(RANDOM, disks.takeSpace),
  'out of room': row(RANDOM, disks.useReserve, RESERVE),
  'stalled disk': row(RANDOM, onRunning(disks.stall)),
  'slow disk': row(RANDOM, onAny(disks.slowDown)),

  // The loss of one server's data or vote
  'lost files': row(RANDOM, dataLoss.loseFiles, PEERS),
  'bit flip': row(RANDOM, dataLoss.flipBit, PEERS),
  'disk swap': row(RANDOM, dataLoss.swapDisk, PEERS),
  removal: row(RANDOM, dataLoss.removeMember, BALANCER),
  'restored copy': row(RANDOM, copies.restoreCopy, PEERS),
  'duplicate server': row(RANDOM, copies.startDuplicate, BALANCER),

  // Clocks
  'clock drift': row(OFTEN_WITH_LEASES, onAny(clocks.drift)),
  'wall clock jump': row(RANDOM, onAny(clocks.jump)),
  'set clocks': row(RANDOM, clocks.setSeveral),

  // Leases
  'hidden leader': row(OFTEN_WITH_LEASES, onLeader(leases.hideLeader), PEERS, LEASES),
  'forsaken leader': row(OFTEN_WITH_LEASES, onLeader(leases.forsakeLeader), PEERS, LEASES),
  'unheard handover': row(OFTEN_WITH_LEASES, onLeader(leases.transferUnheard), PEERS, LEASES),
  'late answers': row(OFTEN_WITH_LEASES, onLeader(leases.delayAnswers), PEERS, LEASES),
  'read mode': row(RANDOM, onLeader(leases.changeReadMode), LEASES),
  'lapsed lease': row(every(2_000, 8_000), leases.lapseLease, PEERS, feature('leases'), CACHE_MODE),
  'brief silence': row(RANDOM, onLeader(leases.silenceBriefly), PEERS, CACHE_LEASES),

  // The leases of followers
  'cut holder': atHolder(holders.cutOff),
  'paused holder': atHolder(processes.pause),
  'restarted holder': atHolder(holders.restart),
  'cloned holder': atHolder(holders.clone),
  'removed holder': atHolder(holders.remove, BALANCER),
  'stalled holder': atHolder(disks.stall),
  'full holder': atHolder(disks.fill),
  'drifting holder': atHolder(holders.drift),
  'snapshot for a holder': atHolder(holders.resend),
  'transfer past a holder': atHolder(holders.transfer),
  'step-down past a holder': atHolder(holders.stepDown),
  'read mode past a holder': atHolder(holders.endLeases),
  'eviction past a holder': atHolder(holders.evictPages),

  // Fills
  'power loss after a fill': row(at('fill'), onLeader(fills.loseGroupPower), CACHE_MODE),
  'leader lost after a fill': atForwardedFill(onLeader(fills.loseLeaderPower)),
  'mute leader': atForwardedFill(onLeader(fills.muteLeader)),
  'streams break after a fill': atForwardedFill(network.breakManyStreams),
  'late leader': atForwardedFill(onLeader(fills.delayLeader)),
  'late batches': atForwardedFill(onLeader(fills.delayBatches)),
  'refused batches': atForwardedFill(onLeader(fills.refuseBatches)),

  // Migrations
  'moved keys': row(every(200, 5_000), migrations.moveKeys, SHARDS),
  'late settings': row(AT_START, migrations.delaySettings, SHARDS, CACHE_MODE),
  'kill at a step': atStep(processes.kill),
  'power loss at a step': atStep(processes.losePower),
  'pause at a step': atStep(processes.pause),
  'cut between shards': atStep(migrations.cutFromShard),
  'out of memory': atStep(migrations.limitMemory, KNOWN_KEYS),
  'hidden successor': row(at('migration step'), onLeader(migrations.hideSuccessor), SHARDS),
  'unheard import': row(at('import'), onAny(migrations.hideImport), SHARDS, KNOWN_KEYS),
  'isolated shard': row(BY_SCRIPT, onAny(migrations.isolateShard), SHARDS),
}

export type FaultName = keyof typeof ROWS

/** What a run counts: faults, the operator's actions, and bursts of noisy-neighbours.ts. */
export type FaultKind =
  | FaultName
  | Action
  | 'greedy clients'
  | 'stalled clients'
  | `${'failure' | 'kill' | 'reboot'} in a procedure`

export const FAULTS: Readonly<Record<FaultName, Fault>> = ROWS

export const HOLDER_FAULTS = faultsWhere(({ needs }) => needs.includes(HOLDERS))

export function faultsAt(event: FaultEvent): FaultName[] {
  return faultsWhere(({ trigger }) => trigger.kind === 'event' && trigger.event === event)
}

/** The faults that a plan with this setup can draw. */
export function applicableFaults(setup: Setup): FaultName[] {
  return faultsWhere(
    ({ trigger, needs }) => trigger.kind !== 'script' && needs.every((isMet) => isMet(setup)),
  )
}

function faultsWhere(isWanted: (fault: Fault) => boolean): FaultName[] {
  return (Object.keys(FAULTS) as FaultName[]).filter((name) => isWanted(FAULTS[name]))
}

function row(trigger: Trigger, action: FaultAction, ...needs: Need[]): Fault {
  return { trigger, action, needs }
}

function atForwardedFill(action: FaultAction): Fault {
  return row(at('forwarded fill'), action, PEERS, CACHE_MODE)
}

function atHolder(strike: holders.HolderStrike, ...needs: Need[]): Fault {
  return row(OFTEN_WITH_LEASES, holders.onHolder(strike), HOLDERS, ...needs)
}

function atStep(strike: Strike, ...needs: Need[]): Fault {
  return row(at('migration step'), onLeader(migrations.briefly(strike)), SHARDS, ...needs)
}

function feature(name: Feature): Need {
  return ({ features }) => features.includes(name)
}

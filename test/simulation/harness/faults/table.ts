/** The table of all faults: when each applies, what triggers it, and what it does. */
import type { Action, Feature, Setup } from '../plans/plan.ts'
import * as clocks from './actions/clocks.ts'
import * as copies from './actions/copied-disk.ts'
import * as dataLoss from './actions/data-loss.ts'
import * as disks from './actions/disks.ts'
import { reorderBatches } from './actions/forwarding.ts'
import * as leases from './actions/leases.ts'
import * as migrations from './actions/migrations.ts'
import * as network from './actions/network.ts'
import * as processes from './actions/processes.ts'
import { loadSlowly } from './actions/slow-loading.ts'
import { strandReaders } from './actions/stranded-readers.ts'
import { onAll, onAny, onBalancer, onLeader, onRunning } from './actions/targets.ts'
import type { FaultAction, FaultEvent } from './context.ts'

type Trigger =
  | { readonly kind: 'random'; readonly weightWithLeases: number }
  | { readonly kind: 'periodic'; readonly pauseMs: readonly [number, number] }
  | { readonly kind: 'event'; readonly event: FaultEvent }
  /** The fault begins when the faults start. */
  | { readonly kind: 'start' }

type Need = (setup: Setup) => boolean

interface Fault {
  readonly trigger: Trigger
  readonly action: FaultAction
  /** The fault applies to the plans that meet all of these. */
  readonly needs: readonly Need[]
}

const RANDOM: Trigger = { kind: 'random', weightWithLeases: 1 }
/** For the faults that expose an overlong lease. */
const OFTEN_WITH_LEASES: Trigger = { kind: 'random', weightWithLeases: 4 }
const AT_START: Trigger = { kind: 'start' }
const every = (...pauseMs: [number, number]): Trigger => ({ kind: 'periodic', pauseMs })
const at = (event: FaultEvent): Trigger => ({ kind: 'event', event })

const PEERS: Need = ({ topology }) => topology.kind !== 'standalone'
const BALANCER: Need = ({ topology }) => topology.balancers > 0
const SHARDS: Need = ({ topology }) => topology.shards > 1
const SPARE_SERVERS: Need = ({ topology }) => topology.servers > 3
const READERS: Need = ({ clients }) => clients.includes('readers') || clients.includes('cache')
/** Small disks have too little free space beyond the reserve. */
const RESERVE: Need = ({ settings, features }) =>
  Boolean(settings.limits?.diskReserveBytes) && !features.includes('small disks')
const LEASES = feature('leases')
const CACHE_MODE = feature('cache mode')

const ROWS = {
  // Processes
  kill: row(RANDOM, onRunning(processes.kill)),
  'kill leader': row(RANDOM, onLeader(processes.kill), PEERS),
  'kill all': row(RANDOM, onAll(processes.kill), PEERS),
  'clean stop': row(RANDOM, onRunning(processes.stopCleanly)),
  'power loss': row(RANDOM, onRunning(processes.losePower)),
  'power loss of all': row(RANDOM, onAll(processes.losePower), PEERS),
  pause: row(RANDOM, onRunning(processes.pause)),
  'pause leader': row(OFTEN_WITH_LEASES, onLeader(processes.pause), PEERS),
  'crash at a transition': row(at('transition'), onRunning(processes.crashBriefly)),
  upgrade: row(RANDOM, onRunning(processes.upgrade), feature('older version')),
  'return under load': row(RANDOM, processes.returnUnderLoad, PEERS),
  'scale down': row(RANDOM, processes.scaleDown, SPARE_SERVERS),
  'slow loading': row(RANDOM, loadSlowly),

  // Load balancers
  'balancer kill': row(RANDOM, onBalancer(processes.kill), BALANCER),
  'balancer pause': row(RANDOM, onBalancer(processes.pause), BALANCER),
  'balancer absent': row(RANDOM, onBalancer(processes.killForLong), BALANCER),
  'balancer replaced': row(RANDOM, processes.replaceBalancer, BALANCER),

  // The network
  partition: row(RANDOM, network.partition),
  isolate: row(OFTEN_WITH_LEASES, onLeader(network.isolate), PEERS),
  'one-way cut': row(RANDOM, network.cutOneWay, PEERS),
  loss: row(RANDOM, network.losePackets),
  delay: row(RANDOM, network.delayPackets),
  doubling: row(RANDOM, network.doublePackets, PEERS),
  'late votes': row(RANDOM, network.delayVotes, PEERS),
  'stream break': row(RANDOM, network.breakStream),
  'stream stall': row(RANDOM, network.stallStream),
  'forgotten streams': row(RANDOM, network.forgetStreams),
  'blocked port': row(RANDOM, network.blockPeerPort, PEERS),
  'unanswered names': row(RANDOM, network.silenceNames, PEERS),
  'reordered batches': row(AT_START, reorderBatches, PEERS),
  'stranded readers': row(every(2_000, 12_000), strandReaders, PEERS, READERS),

  // Disks
  'sync failure': row(RANDOM, onRunning(disks.failSync)),
  'write failure': row(RANDOM, onRunning(disks.failWrite)),
  'disk full': row(RANDOM, onRunning(disks.fill)),
  'disk taken': row(RANDOM, disks.takeSpace),
  'out of room': row(RANDOM, disks.useReserve, RESERVE),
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
  'lapsed lease': row(every(2_000, 8_000), leases.lapseLease, PEERS, LEASES, CACHE_MODE),

  // Migrations
  'moved keys': row(every(200, 5_000), migrations.moveKeys, SHARDS),
}

export type FaultName = keyof typeof ROWS

/** What a run counts. */
export type FaultKind =
  | FaultName
  | Action
  | 'out of memory'
  | 'greedy clients'
  | 'stalled clients'
  | 'power loss after a fill'
  | 'late leader'
  | 'refused batches'
  | 'stalled disk'

export const FAULTS: Readonly<Record<FaultName, Fault>> = ROWS

export function applicableFaults(setup: Setup): FaultName[] {
  const names = Object.keys(FAULTS) as FaultName[]
  return names.filter((name) => FAULTS[name].needs.every((isMet) => isMet(setup)))
}

function row(trigger: Trigger, action: FaultAction, ...needs: Need[]): Fault {
  return { trigger, action, needs }
}

function feature(name: Feature): Need {
  return ({ features }) => features.includes(name)
}

/** The table of what the operator of a site does. Each step begins with a healthy site. */

import * as addresses from './addresses.ts'
import * as changes from './changes.ts'
import * as clones from './clones.ts'
import * as cuts from './cuts.ts'
import * as images from './images.ts'
import * as outages from './outages.ts'
import * as recoveries from './recoveries.ts'
import * as shutdowns from './shutdowns.ts'
import type { Site } from './site.ts'
import { startSlowly } from './slow-starts.ts'

const MACHINES_MAX = 5

interface Step {
  readonly take: (site: Site) => Promise<void>
  /** How often the step is drawn at this number of machines. */
  readonly weightAt: (count: number) => number
  /** Whether the step may lose acknowledged writes. The plan's faults then pause. */
  readonly isLossy?: boolean
  /** Whether the step checks durations, which hold only with the default timeouts of `serve`. */
  readonly isTimed?: boolean
  /** By default, the number of machines stays the same. */
  readonly countAfter?: (count: number) => number
}

const ROWS = {
  nothing: { take: (site) => site.amidFaults(), weightAt: from(1, 1) },
  join: {
    take: changes.join,
    weightAt: (count) => (count < 3 ? 15 : count < MACHINES_MAX ? 1 : 0),
    countAfter: (count) => count + 1,
  },
  leave: { take: changes.leave, weightAt: from(2, 4), countAfter: (count) => count - 1 },
  removal: { take: changes.removeDead, weightAt: from(2, 1), countAfter: (count) => count - 1 },
  'scaling in': { take: shutdowns.scaleIn, weightAt: from(3, 3), countAfter: () => 3 },
  'shutdown and return': {
    take: shutdowns.shutDownAndReturn,
    weightAt: (count) => (count > 3 ? 6 : count === 3 ? 1 : 0),
  },
  'shutdown after deaths': { take: shutdowns.shutDownAfterDeaths, weightAt: from(5, 6) },
  'overlapping shutdowns': {
    take: shutdowns.overlapShutdowns,
    weightAt: (count) => (count === 3 ? 1 : 0),
  },
  outage: { take: outages.causeOutage, isTimed: true, weightAt: from(1, 8) },
  'planned restarts': { take: outages.restartAsPlanned, isTimed: true, weightAt: from(1, 2) },
  'slow start': { take: startSlowly, isTimed: true, weightAt: from(2, 5) },
  'short cut': { take: cuts.cutBriefly, isTimed: true, weightAt: from(2, 3) },
  'long cut': { take: cuts.cutForLong, isTimed: true, weightAt: from(2, 2) },
  replacement: { take: changes.replace, weightAt: from(2, 2) },
  'lost disk': { take: changes.loseDisk, weightAt: from(2, 2) },
  'new address': { take: changes.move, weightAt: from(2, 1) },
  'late address': { take: addresses.delayAddress, weightAt: from(1, 1) },
  'new leases': { take: addresses.renewLeases, weightAt: from(1, 1) },
  'exchanged addresses': { take: addresses.exchangeAddresses, weightAt: from(2, 1) },
  renumbering: { take: addresses.renumber, weightAt: from(2, 1) },
  'slow DNS': { take: addresses.slowDownDns, weightAt: from(1, 1) },
  'foreign address': { take: addresses.giveForeignAddress, weightAt: from(2, 1) },
  'vacant address': {
    take: addresses.joinWithVacantAddress,
    weightAt: (count) => (count < MACHINES_MAX ? 0.5 : 0),
    countAfter: (count) => count + 1,
  },
  clone: {
    take: (site) => clones.bootClones(site, 1),
    weightAt: (count) => (count < 3 ? 5 : count < MACHINES_MAX ? 2 : 0),
    countAfter: (count) => count + 1,
  },
  'two clones': {
    take: (site) => clones.bootClones(site, 2),
    weightAt: (count) => (count + 2 <= MACHINES_MAX ? 1 : 0),
    countAfter: (count) => count + 2,
  },
  'clone with an outdated token': {
    take: clones.cloneWithOutdatedToken,
    weightAt: (count) => (count < MACHINES_MAX ? 0.5 : 0),
    countAfter: (count) => count + 1,
  },
  'moved majority': {
    take: clones.moveMajority,
    isLossy: true,
    weightAt: (count) => (count === 3 ? 1 : 0),
  },
  'moved disks': { take: clones.moveDisks, weightAt: from(2, 1) },
  'disks moved in turn': { take: clones.moveDisksInTurn, weightAt: from(3, 2) },
  'replaced sole voter': {
    take: clones.replaceSoleVoter,
    isLossy: true,
    weightAt: (count) => (count === 2 ? 3 : 0),
  },
  // No cluster can be downgraded, so a plan can only begin with this step.
  'rolling upgrade': { take: changes.upgradeInTurn, weightAt: () => 0 },
  'clone after a recovery': {
    take: clones.cloneAfterRecovery,
    isLossy: true,
    weightAt: from(2, 0.5),
  },
  'clone with lost writes': { take: clones.cloneLostWrites, isLossy: true, weightAt: from(1, 0.5) },
  recovery: { take: recoveries.recoverAfterLoss, isLossy: true, weightAt: from(2, 2) },
  'mistaken recovery': { take: recoveries.recoverByMistake, isLossy: true, weightAt: from(3, 2) },
  'image of one machine': { take: images.restoreOne, isLossy: true, weightAt: from(3, 2) },
  'restore from images': { take: images.restoreAny, isLossy: true, weightAt: from(2, 1) },
  'images of former members': {
    take: images.restoreFormer,
    isLossy: true,
    weightAt: (count) => (count === 3 ? 1 : 0),
    countAfter: () => 1,
  },
} satisfies Record<string, Step>

export type StepName = keyof typeof ROWS
export const STEPS: Readonly<Record<StepName, Step>> = ROWS

function from(countMin: number, weight: number): Step['weightAt'] {
  return (count) => (count < countMin ? 0 : weight)
}

/**
 * The table of known limits: situations in which the product fails a request or needs an operator, and says
 * so in the manual. Any other failure of a seed is a new bug.
 *
 * A row excuses only its own error or wait, and every other check goes on. So a situation that can lose a
 * write or return a wrong value cannot be excused, and is listed as not drawn.
 */
import * as stalls from './deployment/stalls.ts'

export interface KnownLimit {
  readonly what: string
  /** The section that describes the limit. */
  readonly manual: string
  /** Recognizes the limit once a wait has timed out. The check or step that meets any other row counts it. */
  readonly remedyAt?: stalls.FindRemedy
}

const AVAILABILITY = 'docs/guarantees.md#availability'
const REMOVAL = 'docs/deployments/more-machines.md#remove-a-dead-machine'
const IMAGES = 'docs/deployments/more-machines.md#make-an-image'
const ADDRESSES = 'docs/deployments/more-machines.md#change-addresses'
const LOST_MAJORITY = 'docs/deployments/more-machines.md#what-still-loses-the-majority'
const MOVES = 'docs/deployments/more-machines.md#move-a-data-directory'
const RESTORED_IMAGES = 'docs/guides/recover.md#restore-machines-from-images'

const DRAWN = {
  'read skipped by a snapshot': {
    what: 'A server returns from a cut by a snapshot, and fails a read that is pipelined before a write.',
    manual: AVAILABILITY,
  },
  'write hidden by a snapshot': {
    what: 'A deposed leader returns from a cut by a snapshot, and does not know the outcome of its writes.',
    manual: AVAILABILITY,
  },
  'incomplete reserve file': {
    what: 'Another program takes the disk space while the reserve file is written, so a write runs out of space.',
    manual: 'docs/guides/troubleshoot.md#the-disk-is-full',
  },
  'only a copy keeps its address': {
    what: 'The members have new addresses, and a waiting copy does not introduce them. The operator invites and joins.',
    manual: ADDRESSES,
    remedyAt: stalls.reuniteAroundCopy,
  },
  'exchange between different ports': {
    what: 'All members exchange their addresses, and none listens where another did. The operator invites and joins.',
    manual: ADDRESSES,
    remedyAt: stalls.reuniteAfterExchange,
  },
  'interrupted exchange': {
    what: 'Two members exchange their addresses, and crash when each log has only its own new address. The operator invites and joins.',
    manual: ADDRESSES,
    remedyAt: stalls.reuniteAfterInterruption,
  },
  'clock set around a reboot': {
    what: 'A server takes the change of its clock for downtime, and reports wrong remaining lifetimes.',
    manual: 'docs/guarantees.md#expiry',
  },
  'invite at a copy': {
    what: 'A waiting copy prints no token. The operator asks another machine.',
    manual: ADDRESSES,
  },
  'copy among fewer than three voters': {
    what: 'No peer can confirm the copy, also if a member has just left. The operator runs `moved`.',
    manual: MOVES,
    remedyAt: stalls.confirmCopy,
  },
  'former ID of a copy': {
    what: 'A copy takes a new ID while one of three members leaves, so its old ID keeps a vote. The operator removes that ID.',
    manual: MOVES,
    remedyAt: stalls.removeFormerId,
  },
  'former member in an image': {
    what: 'Restored machines list a member that has left since. The operator removes that member.',
    manual: RESTORED_IMAGES,
  },
  'CAS unique after images': {
    what: 'Machines that are restored from images lose writes, and issue the CAS uniques of those writes again.',
    manual: RESTORED_IMAGES,
  },
  'successor that catches up': {
    what: 'The only voter that stays is still catching up, so a stopping leader hands over to another stopping voter.',
    manual: LOST_MAJORITY,
  },
  'shutdown during a join': {
    what: 'A machine that stops before its own log lists it announces nothing, and is reported as lost. The operator removes it.',
    manual: REMOVAL,
  },
  'shutdown beside a full disk': {
    what: 'A member that stores no entries takes no vote from a machine that shuts down. The operator starts that machine again.',
    manual: LOST_MAJORITY,
  },
  'disk lost during a formation': {
    what: 'A voter loses its disk before a list of peers has three voters. The operator moves the other directories away.',
    manual: 'docs/deployments/without-the-package.md#declare-a-cluster',
  },
  'disks lost during shutdowns': {
    what: 'Stopping machines give up their votes just as half of the other voters lose their disks. The operator recovers.',
    manual: LOST_MAJORITY,
    remedyAt: stalls.recoverAfterDemotions,
  },
} satisfies Record<string, KnownLimit>

export const NOT_DRAWN: Readonly<Record<string, KnownLimit>> = {
  'originals of a copied majority': {
    what: 'The old disks of a moved majority are a quorum of their own, so both sides could accept writes.',
    manual: IMAGES,
  },
  'move beside a disk that stays full': {
    what: 'A voter that cannot record a move does not confirm it, so the copy needs `moved`.',
    manual: MOVES,
  },
  'moves in turn to other addresses': {
    what: 'Such a copy takes a new ID. If the next of three members stops during its download, the cluster needs `moved`.',
    manual: MOVES,
  },
  'client with an outdated address': {
    what: 'A remote client has cached the former address of a member, and never connects. Applications use their own machine.',
    manual: ADDRESSES,
  },
  'crash of a clone with an outdated token': {
    what: 'A clone that crashes just after it has taken a new ID knows only the addresses in its token.',
    manual: IMAGES,
  },
  'old rollback of a sole voter': {
    what: 'If only the lineage shows a rollback, a sole voter does not stop a later copy.',
    manual: RESTORED_IMAGES,
  },
  'images without a common address': {
    what: "Restored servers that do not know each other's addresses never meet, and both serve.",
    manual: RESTORED_IMAGES,
  },
  'wrong clock after reboots of both sides': {
    what: 'After a mistaken recovery, nothing then shows whose clock is wrong.',
    manual: 'docs/guides/recover.md#a-majority-is-lost',
  },
}

export type LimitName = keyof typeof DRAWN
export const KNOWN_LIMITS: Readonly<Record<LimitName, KnownLimit>> = DRAWN
export const LIMIT_NAMES = Object.keys(DRAWN) as LimitName[]

/**
 * One failure of a leader under load, and its repair.
 *
 *     none              nothing, which shows what slow syncs cost by themselves
 *     kill              kill -9
 *     cut               its machine loses all packets, to and from servers and clients
 *     freeze            SIGSTOP
 *     pause             SIGSTOP, and SIGCONT after a given time
 *     kill-backed-off   kill -9, after short pauses that make the members back off
 */
import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Network } from '../../test/stress/torture/netns.ts'
import type { Keys } from './keys.ts'
import { Load } from './load.ts'
import type { Member, System } from './system.ts'

/** They run in this order, because a back-off lasts for a minute and would slow the other faults. */
export const FAULTS = ['none', 'kill', 'cut', 'freeze', 'pause', 'kill-backed-off'] as const
export type Fault = (typeof FAULTS)[number]

const WARM_UP_MS = 1_000
/** A leader that returns sooner counts as paused. */
const FAULT_MS = 1_500
/** A server does not back off in its first 5 s. */
const AGE_MS = 5_500
const PAUSE_MS = 300
/** The peer link is cut first, so that the time between the two cuts does not add to the wait. */
const LINKS = ['p0', 'c0'] as const

export interface Failure {
  readonly fault: Fault
  readonly pauseMs?: number
}

export interface Result {
  /** The longest wait between the fault and its repair. */
  readonly waitMs: number
  /** The client that had this wait. */
  readonly who: string
  /** The longest wait for a read of a kept key. */
  readonly readMs: number
  /** These two include the return of the old leader. */
  readonly errors: readonly string[]
  readonly terms: number
  readonly hadBackedOff: boolean
}

export async function runTrial(
  { fault, pauseMs = 0 }: Failure,
  system: System,
  keys: Keys,
  network: Network,
): Promise<Result> {
  if (fault === 'pause') await forgetPauses(system)
  if (fault === 'kill-backed-off') await causeBackOff(system)
  const { leaders, terms } = await system.settle()
  const victim = leaders[randomInt(leaders.length)] as Member
  const survivors = system.members.filter((member) => member !== victim)
  const entrances = system.entrances.filter(({ member }) => member !== victim)
  const load = new Load(entrances, keys.requests(system.hasCache))
  try {
    await load.awaitReplies()
    await sleep(WARM_UP_MS)
    const backOffs = await Promise.all(survivors.map((member) => member.hasBackedOff()))
    await sleep(randomInt(100)) // to any point between two heartbeats

    const startMs = performance.now()
    const repair = await inject(fault, pauseMs, victim, network)
    await sleep(FAULT_MS)
    await load.awaitReplies()
    const longest = load.longestSince(startMs)
    const readMs = load.longestSince(startMs, 'kept get').waitMs
    await repair()
    const after = await system.settle()
    await load.awaitReplies()
    const hadBackedOff = backOffs.includes(true)
    return { ...longest, readMs, errors: load.errors, terms: after.terms - terms, hadBackedOff }
  } finally {
    await load.stop()
  }
}

/** @returns the repair. */
async function inject(
  fault: Fault,
  pauseMs: number,
  victim: Member,
  network: Network,
): Promise<() => unknown> {
  switch (fault) {
    case 'none':
      return () => {}
    case 'pause':
      await pause(victim, pauseMs)
      return () => {}
    case 'cut':
      for (const link of LINKS) await network.unplug(victim.machine, link)
      return () => Promise.all(LINKS.map((link) => network.plug(victim.machine, link)))
    case 'freeze':
      victim.signal('SIGSTOP')
      return () => victim.signal('SIGCONT')
    case 'kill':
    case 'kill-backed-off':
      await victim.kill()
      return () => victim.start()
  }
}

async function pause(member: Member, ms: number): Promise<void> {
  member.signal('SIGSTOP')
  await sleep(ms)
  member.signal('SIGCONT')
}

/** Each trial pauses another member, which would look like a starved host. */
async function forgetPauses(system: System): Promise<void> {
  await Promise.all(system.members.map((member) => member.kill()))
  for (const member of system.members) member.start()
  await sleep(AGE_MS)
}

/** The first pause causes an election, so the second is that of another member. */
async function causeBackOff(system: System): Promise<void> {
  await sleep(AGE_MS)
  for (let count = 0; count < 2; count++) {
    const { leaders } = await system.settle()
    await Promise.all(leaders.map((leader) => pause(leader, PAUSE_MS)))
    await sleep(PAUSE_MS)
  }
}

/**
 * One failure of a leader under load, and its repair.
 *
 *     kill              kill -9
 *     cut               its machine loses all packets, to and from servers and clients
 *     freeze            SIGSTOP
 *     kill-backed-off   kill -9, after a short pause that makes the members back off
 */
import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Network } from '../../test/stress/torture/netns.ts'
import type { Keys } from './keys.ts'
import { Load } from './load.ts'
import type { Member, System } from './system.ts'

/** They run in this order, because a back-off lasts for a minute and would slow the other faults. */
export const FAULTS = ['kill', 'cut', 'freeze', 'kill-backed-off'] as const
export type Fault = (typeof FAULTS)[number]

const WARM_UP_MS = 1_000
/** A leader that returns sooner looks like a false suspicion, which causes a back-off. */
const FAULT_MS = 1_500
/** A server does not back off in its first 5 s. */
const AGE_MS = 5_500
const PAUSE_MS = 300
/** The time in which a resumed leader sends a heartbeat. */
const HEAD_START_MS = 20
/** The peer link is cut first, so that the time between the two cuts does not add to the wait. */
const LINKS = ['p0', 'c0'] as const

export interface Result {
  /** The longest wait between the fault and its repair. */
  readonly waitMs: number
  /** The client that had this wait. */
  readonly who: string
  /** These two include the return of the old leader. */
  readonly errors: readonly string[]
  readonly terms: number
  readonly hadBackedOff: boolean
}

export async function runTrial(
  fault: Fault,
  system: System,
  keys: Keys,
  network: Network,
): Promise<Result> {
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
    const repair = await inject(fault, victim, network)
    await sleep(FAULT_MS)
    await load.awaitReplies()
    const longest = load.longestSince(startMs)
    await repair()
    const after = await system.settle()
    await load.awaitReplies()
    const hadBackedOff = backOffs.includes(true)
    return { ...longest, errors: load.errors, terms: after.terms - terms, hadBackedOff }
  } finally {
    await load.stop()
  }
}

/** @returns the repair. */
async function inject(fault: Fault, victim: Member, network: Network): Promise<() => unknown> {
  switch (fault) {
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

/** The followers pause with their leader, because they would otherwise replace it. */
async function causeBackOff(system: System): Promise<void> {
  await sleep(AGE_MS)
  const { leaders } = await system.settle()
  for (const member of system.members) member.signal('SIGSTOP')
  await sleep(PAUSE_MS)
  for (const leader of leaders) leader.signal('SIGCONT')
  await sleep(HEAD_START_MS)
  for (const member of system.members) member.signal('SIGCONT')
  await sleep(PAUSE_MS) // for an election, if the pause has caused one
}

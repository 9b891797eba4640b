/** The step "Dead leader" for a series of deaths, each of which starts from a whole and calm cluster. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Overview } from '../../../src/admin/overview.ts'
import { eventually } from '../../support/eventually.ts'
import type { BridgedMachine } from '../package/bridged-machine.ts'
import type { Site } from './site.ts'
import { findLeader, moveUsersFrom } from './steps.ts'
import type { Experience } from './users.ts'

/** A back-off lasts for a minute, and starts again at each false suspicion. */
const CALM_MS = 150_000
const RETURN_MS = 60_000
const STATS = `exec 3<>/dev/tcp/127.0.0.1/11211; printf 'stats\\r\\n' >&3; sed /^END/q <&3`

export interface Death {
  readonly leader: BridgedMachine
  readonly atMs: number
  /** How long the death was put off because of back-offs. */
  readonly waitedMs: number
  /** The members that were still backing off at the end of that wait. */
  readonly patient: readonly BridgedMachine[]
  readonly experiences: readonly Experience[]
}

/** Kills the leader silently while the users browse, and then brings its machine back. */
export async function killAndReviveLeader(site: Site): Promise<Death> {
  const [death, ...experiences] = await site.browseDuring(() => killWhenCalm(site))
  await death.leader.start()
  await eventually('three live voters', () => isWhole(death.leader), RETURN_MS)
  await death.leader.run('raftcached status --wait')
  return { ...death, experiences }
}

async function killWhenCalm(site: Site): Promise<Omit<Death, 'experiences'>> {
  for (let waitedMs = 0; ;) {
    const leader = await findLeader(site)
    if (leader === site.front) {
      // The move loads the host, which may cause a back-off or an election.
      await moveUsersFrom(site, leader)
      continue
    }
    const backOffsMs = await Promise.all(site.machines.map(backOffMsOf))
    const pauseMs = Math.min(Math.max(...backOffsMs), CALM_MS - waitedMs)
    if (pauseMs === 0) {
      const atMs = Date.now()
      await leader.kill()
      return { leader, atMs, waitedMs, patient: site.machines.filter((_, at) => backOffsMs[at]) }
    }
    await sleep(pauseMs)
    waitedMs += pauseMs
  }
}

async function backOffMsOf(machine: BridgedMachine): Promise<number> {
  const [, seconds = 0] = /^STAT failover_back_off (\d+)/m.exec(await machine.run(STATS)) ?? []
  return 1000 * Number(seconds)
}

async function isWhole(machine: BridgedMachine): Promise<boolean> {
  const { members }: Overview = JSON.parse(await machine.run('raftcached status --json'))
  return members.filter(({ voter, alive }) => voter && alive).length === 3
}

/** What happens to a site, in this order. After the takeover, the unit `memcached` is ours. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Overview } from '../../../src/admin/overview.ts'
import type { BridgedMachine } from '../package/bridged-machine.ts'
import { closedPeriodIn } from '../package/switch-report.ts'
import {
  type Application,
  logInToWiki,
  logOutEverywhere,
  MEDIAWIKI,
  SIMPLESAMLPHP,
} from './applications.ts'
import type { Site } from './site.ts'
import type { Period } from './users.ts'

/** MediaWiki does not cache a user for 11 s after a change, such as a login. */
export const WIKI_HOLD_OFF_MS = 12_000
const RESTART_COUNT = 20

export interface Outcome {
  /** When connections were broken or refused, as the manual admits. */
  readonly outage?: Period
  readonly hasClosedPort?: boolean
  /** The session of a third user, which the step has ended. */
  readonly revoked?: { readonly application: Application; readonly isValid: boolean }
}

export interface Step {
  readonly name: string
  readonly needsRaftcached?: boolean
  /** Whether no user may notice the step, even with the stock client settings. */
  readonly isRestart?: boolean
  /** Whether the later steps depend on this step. */
  readonly isSetup?: boolean
  run(site: Site): Promise<Outcome>
}

export const STEPS: readonly Step[] = [
  { name: 'Takeover', needsRaftcached: true, isSetup: true, run: takeOver },
  { name: `${RESTART_COUNT} restarts`, isRestart: true, run: restart },
  { name: '`kill -9`', run: killServer },
  { name: 'Stop, revocation and start', run: revokeWhileStopped },
  { name: 'Flush and single logout', run: flushAndLogOut },
  { name: 'Full memory', run: fillMemory },
  { name: 'Growth to three machines', needsRaftcached: true, isSetup: true, run: grow },
  { name: 'Rolling restart', needsRaftcached: true, isRestart: true, run: restartEach },
  { name: 'Dead leader', run: killLeader },
]

async function takeOver({ front }: Site): Promise<Outcome> {
  const output = await front.run('raftcached takeover --yes')
  const outage = closedPeriodIn(output) ?? expect.unreachable(output)
  return { outage, hasClosedPort: true }
}

/** memcached's unit allows only five starts in 10 s. */
async function restart({ front }: Site): Promise<Outcome> {
  await front.run(
    `for _ in $(seq ${RESTART_COUNT}); do sleep 2.5; systemctl restart memcached; done`,
  )
  return {}
}

async function restartEach({ machines }: Site): Promise<Outcome> {
  for (const machine of machines)
    await machine.run(
      'raftcached status --wait; systemctl restart memcached; raftcached status --wait',
    )
  return {}
}

async function killServer({ front }: Site): Promise<Outcome> {
  const kill = 'kill -9 $(systemctl show --value -p MainPID memcached)'
  return { outage: await timed(front, kill) }
}

async function revokeWhileStopped(site: Site): Promise<Outcome> {
  const browser = site.newBrowser()
  await logInToWiki(browser, 'Bob')
  await sleep(WIKI_HOLD_OFF_MS)
  expect(await MEDIAWIKI.isLoggedIn(browser)).toBe(true)
  const units =
    site.column.server === 'memcached' ? 'memcached' : 'raftcached-serve.{socket,service}'
  const script = `systemctl stop ${units}
    runuser -u www-data php /usr/share/mediawiki/maintenance/run.php -- invalidateUserSessions --user Bob
    systemctl start ${units}
    until : </dev/tcp/127.0.0.1/11211; do sleep 0.01; done`
  const outage = await timed(site.front, script)
  const isValid = await MEDIAWIKI.isLoggedIn(browser)
  return { outage, hasClosedPort: true, revoked: { application: MEDIAWIKI, isValid } }
}

async function flushAndLogOut(site: Site): Promise<Outcome> {
  const browser = site.newBrowser()
  await SIMPLESAMLPHP.logIn(browser)
  expect(await SIMPLESAMLPHP.isLoggedIn(browser)).toBe(true)
  const flush = `exec 3<>/dev/tcp/127.0.0.1/11211; printf 'flush_all\\r\\n' >&3; head -n 1 <&3`
  expect(await site.front.run(flush)).toBe('OK')
  await logOutEverywhere(browser)
  const isValid = await SIMPLESAMLPHP.isLoggedIn(browser)
  return { revoked: { application: SIMPLESAMLPHP, isValid } }
}

/** Writes twice the 64 MiB of Debian's memcached.conf, slowly enough to delay no page. */
async function fillMemory({ front }: Site): Promise<Outcome> {
  await front.run(`exec 3<>/dev/tcp/127.0.0.1/11211; page=$(printf %0100000d 0)
    for at in $(seq 1300); do printf 'set page:%d 0 0 100000\\r\\n%s\\r\\n' $at $page >&3; read -r <&3; done`)
  return {}
}

async function grow({ machines: [first, ...others] }: Site): Promise<Outcome> {
  await first.run('raftcached invite > /root/token')
  const token = await first.run('cat /root/token')
  for (const machine of others) await machine.run(`raftcached join ${token}`)
  return {}
}

/**
 * The death is silent, because `kill` unplugs the machine first. With memcached, the machine that has
 * the sessions dies, and the users meet another's memcached.
 */
async function killLeader(site: Site): Promise<Outcome> {
  const leader = site.column.server === 'memcached' ? site.machines[0] : await findLeader(site)
  await moveUsersFrom(site, leader)
  await leader.kill()
  return {}
}

export function moveUsersFrom(site: Site, leader: BridgedMachine): Promise<void> {
  const [, second, third] = site.machines
  return site.moveUsersTo(leader === second ? third : second)
}

export async function findLeader({ front, machines }: Site): Promise<BridgedMachine> {
  const { members, leader }: Overview = JSON.parse(await front.run('raftcached status --json'))
  const { sip } = members.find(({ id }) => id === leader) ?? {}
  const machine = machines.find(({ address }) => address === sip)
  if (!machine) throw new Error('the cluster has no leader')
  return machine
}

async function timed(machine: BridgedMachine, script: string): Promise<Period> {
  const lines = (await machine.run(`date +%s%3N\n${script}\ndate +%s%3N`)).split('\n')
  return { fromMs: Number(lines[0]), toMs: Number(lines.at(-1)) }
}

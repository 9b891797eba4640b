/** Graceful shutdowns of several machines of a token cluster, with no raftcached command. */
import { memberOf, voterCount } from '../../../../src/server/raft/config.ts'
import { fail } from '../checks/invariants.ts'
import { TIMINGS } from '../clusters/processes.ts'
import type { Machine } from '../clusters/token-machine.ts'
import { oneWay } from '../faults/actions/network.ts'
import { awaitReplication } from './clones.ts'
import type { Site } from './site.ts'

const NO_MAJORITY_TAKEN = 'machines that shut down take no majority with them'
/** How long a slow client delays the exit of a server that has given up its vote. */
const SLOW_EXIT_MS = 2_000
/** The longest waits for a demotion, in election timeouts: 3 s and 7.2 s with the shipped timing. */
const WAIT_TIMEOUTS = { unanswered: 5, total: 12 }
const TIMER_SLACK_MS = 100

/** The site grows, and all but three machines then shut down for good. */
export async function scaleIn(site: Site): Promise<void> {
  const { world, machines, token } = site
  const count = world.pick([4, 5, 6, 6, 7, 8])
  while (machines.length < count) site.add(token)
  await site.checkHealthy()
  const going = world.chance(0.5) ? machines.slice(0, -3) : pickSome(site, machines.length - 3)
  const joining = going.filter(
    ({ replica, address }) => replica && !memberOf(replica.raft.config, address.id),
  )
  await shutDown(site, going)
  const config = site.leader?.replica?.raft.config
  const voter = going.find(({ address }) => config && memberOf(config, address.id)?.voter)
  if (voter) fail(NO_MAJORITY_TAKEN, `${voter.host.name} has kept its vote`)
  // The next leader has then heard no announcement.
  if (world.chance(0.5)) for (const machine of machines) site.reboot(machine, 100)
  await site.checkServing(NO_MAJORITY_TAKEN)
  await site.checkHealthy()
  for (const machine of joining) {
    if (!site.leader?.replica?.raft.config.lost?.some(({ id }) => id === machine.id)) continue
    site.driver.meetLimit('shutdown during a join')
    await site.remove(machine)()
  }
  const { lost = [], stopped = [] } = site.leader?.replica?.raft.config ?? {}
  const listed = [...lost, ...stopped].find(({ id }) => going.some((each) => each.id === id))
  if (listed) fail('a machine that has shut down is forgotten', `${listed.id} is still listed`)
  // An operator keeps the token current, because all of its addresses may be gone.
  for (const machine of machines) machine.token = site.token
}

/** Any number of machines shut down and return. Two that stay are a majority of the last three voters. */
export async function shutDownAndReturn(site: Site): Promise<void> {
  const { world, machines } = site
  if (machines.length > 3) {
    await stopWithoutDemotion(site, 'unanswered')
    await stopWithoutDemotion(site, 'total')
  }
  const going = pickSome(site, world.pick([1, machines.length - 2, machines.length]))
  if (world.chance(0.4)) return restartAmidFaults(site, going)
  await shutDown(site, going)
  if (machines.length > 0) await site.checkServing(NO_MAJORITY_TAKEN)
  for (const machine of going) site.turnOn(machine, world.pick([0, 500, 6_000]))
  machines.push(...going)
}

/** Two of five voters have died, so the quorum depends on the voter that shuts down. */
export async function shutDownAfterDeaths(site: Site): Promise<void> {
  const { world, machines } = site
  const dead = world.shuffle(machines.filter(({ isLeader }) => !isLeader)).slice(0, 2)
  for (const machine of dead) site.destroy(machine)
  await world.runFor(world.between(2_000, 3_000))
  const going = world.pick(machines)
  await shutDown(site, [going])
  await site.checkServing(NO_MAJORITY_TAKEN)
  for (const machine of [...dead, going]) site.turnOn(machine)
  machines.push(...dead, going)
}

/** The leader of three voters stops while a follower, which has kept its vote, is still exiting. */
export async function overlapShutdowns(site: Site): Promise<void> {
  const { world, machines, leader } = site
  const follower = world.pick(machines.filter((machine) => machine !== leader))
  delayExit(site, follower)
  follower.stopCleanly(100)
  await world.runFor(SLOW_EXIT_MS / 4)
  const term = leader?.replica?.raft.term ?? 0
  const staying = machines.filter((machine) => machine !== leader && machine !== follower)
  const hasSuccessor = staying.some(
    ({ address }) => leader?.replica?.raft.progressOf(address.id)?.state === 'replicate',
  )
  site.onEvent = () => {
    if (!follower.isLeader || follower.replica?.raft.term !== term + 1) return
    if (hasSuccessor) fail('leadership goes to a server that stays', follower.host.name)
    site.driver.meetLimit('successor that catches up')
  }
  leader?.stopCleanly(100)
  await world.runFor(SLOW_EXIT_MS / 2)
  site.onEvent = () => {}
  await world.runFor(SLOW_EXIT_MS)
}

/** No leader answers a stopping follower, or the leader answers but can commit nothing. */
async function stopWithoutDemotion(site: Site, bound: keyof typeof WAIT_TIMEOUTS): Promise<void> {
  const { world, network, machines, plan } = site
  const machine = world.pick(machines.filter(({ isLeader }) => !isLeader))
  const admin = machine.replica?.admin
  if (!admin || machine.server?.isStopped !== false) return
  if (bound === 'unanswered') site.isolate([machine])
  else dropPeerStreams(site)
  // The time of the exit also depends on the clients, so only the wait is measured.
  const transferVote = admin.transferVote.bind(admin)
  let hasWaitEnded = false
  admin.transferVote = async () => {
    await transferVote()
    hasWaitEnded = true
  }
  machine.stopCleanly(100)
  const waitMs = WAIT_TIMEOUTS[bound] * TIMINGS[plan.timing].electionTimeoutMs
  await world.runFor(waitMs + TIMER_SLACK_MS, () => hasWaitEnded)
  if (!hasWaitEnded) fail('a stop is bounded', `${machine.host.name} waits for over ${waitMs} ms`)
  network.portFaults.clear()
  site.reconnect()
  await site.checkHealthy()
}

function dropPeerStreams({ network, machines }: Site): void {
  for (const machine of machines) {
    for (const link of oneWay(machines, [machine]))
      network.portFaults.set(`${link}:${machine.peerPort}`, 'dropped')
  }
}

function delayExit({ world }: Site, { server }: Machine): void {
  if (server)
    server.drainOthers = () => new Promise((resolve) => world.after(SLOW_EXIT_MS, resolve))
}

function restartAmidFaults(site: Site, going: readonly Machine[]): Promise<void> {
  const { world } = site
  return site.amidFaults(() => {
    for (const machine of going)
      world.after(world.between(0, 200), () => machine.stopCleanly(world.between(10, 2_000)))
  })
}

/** A member whose disk was full serves clients for some seconds before it stores entries again. */
export async function shutDown(site: Site, going: readonly Machine[]): Promise<void> {
  const { machines, driver } = site
  const staying = machines.filter((machine) => !going.includes(machine))
  const storing = staying.filter(({ replica }) => !replica?.info.isDiskBlocked)
  const isShortOfDisks = storing.length < Math.min(3, staying.length)
  await stopMachines(site, going)
  const hasVote = ({ address }: Machine): boolean =>
    staying.some(({ replica }) => replica && memberOf(replica.raft.config, address.id)?.voter)
  const neededVotes = Math.max(0, 3 - staying.length)
  if (!isShortOfDisks || going.filter(hasVote).length <= neededVotes) return
  driver.meetLimit('shutdown beside a full disk')
  for (const machine of going) site.turnOn(machine)
  machines.push(...going)
  await site.checkServing()
  await awaitReplication(site)
  await stopMachines(site, going)
}

/** Stops the machines at once or one after another, while the clients use the other machines. */
async function stopMachines(site: Site, going: readonly Machine[]): Promise<void> {
  const { world, visitors } = site
  const all = [...site.machines]
  const gapMsMax = world.pick([0, 0, 30, 300, 3_000])
  site.onEvent = () => {
    const config = all.find(({ isLeader }) => isLeader)?.replica?.raft.config
    if (config && voterCount(config) < 3) fail('shutdowns leave three voters', 'two are left')
  }
  if (going.length < all.length) visitors.resume()
  for (const machine of going) {
    if (world.chance(0.3)) delayExit(site, machine)
    if (going.length < all.length) site.forget(machine)
    machine.isOff = true
    machine.stopCleanly(0)
    await world.runFor(world.between(0, gapMsMax))
  }
  await site.until(() => (going.some(({ server }) => server) ? 'a server has not stopped' : null))
  for (const machine of going) site.destroy(machine)
  visitors.pause()
  site.onEvent = () => {}
}

function pickSome({ world, machines }: Site, count: number): Machine[] {
  const picked: Machine[] = []
  while (picked.length < count)
    picked.push(world.pick(machines.filter((machine) => !picked.includes(machine))))
  return picked
}

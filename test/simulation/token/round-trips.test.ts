/** Counts the round trips and syncs for which each command of a page waits at its local member. */
import { describe, expect, test } from 'vitest'
import { DEFAULT_RULES } from '../../../src/options/defaults.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { type Kind, PAGE_ITEMS, PAGES } from './page-commands.ts'
import { type Cost, costOf, ROUND_TRIP_MS, type Role, SYNC_MS, TimedSite } from './timed-site.ts'

type Costs = Readonly<Record<Kind, Cost>>

const AT_LEADER: Costs = {
  hit: [1, 0],
  read: [1, 0],
  fill: [1, 0],
  'read of a fill': [1, 0],
  durable: [1, 1],
}
/** A forwarded fill may be resent, so it is read only once it is committed. */
const AT_FOLLOWER: Costs = { ...AT_LEADER, 'read of a fill': [2, 1], durable: [2, 1] }
/** At a member that forms no quorum with the leader. */
const WITHOUT_QUORUM: Costs = { ...AT_FOLLOWER, hit: [2, 0], read: [2, 0], fill: [2, 0] }
const ROLES = [
  ['leader', AT_LEADER],
  ['follower', AT_FOLLOWER],
] as const

const GET = 'get hot\r\n'
/** The log finishes its background work within this time. */
const IDLE_MS = 30

interface Timing {
  readonly name: string
  readonly kind: Kind
  readonly tookMs: number
}

let pageCount = 0

/** Sends the commands of every page one by one. */
async function timePages(site: TimedSite, role: Role, pauseMs: number): Promise<Timing[]> {
  const { cluster } = site
  const machine = site.machineOf(role)
  const timings: Timing[] = []
  for (const item of PAGE_ITEMS) await site.connect(machine).ask(item)
  for (const [page, commandsOf] of Object.entries(PAGES)) {
    const client = site.connect(machine)
    await cluster.pass(pauseMs)
    for (const [command, kind, request, reply] of commandsOf(++pageCount)) {
      const name = `${page}: ${command} at a ${role}`
      client.text = ''
      client.send(request)
      await cluster.world.runFor(1_000, () => reply.test(client.text))
      await cluster.pass(ROUND_TRIP_MS / 10)
      expect(client.text, name).toMatch(reply)
      timings.push({ name, kind, tookMs: client.tookMs })
    }
  }
  return timings
}

async function expectCosts(site: TimedSite, role: Role, costs: Costs): Promise<void> {
  await site.fixTimes()
  for (const { name, kind, tookMs } of await timePages(site, role, IDLE_MS))
    expect.soft(costOf(tookMs), name).toEqual(costs[kind])
}

describe.each(ROLES)('at the %s of three voters', (role, costs) => {
  test('a single client', async () => {
    await expectCosts(await TimedSite.start(), role, costs)
  })

  describe.each(['the same member', 'the other members'])('beside clients of %s', (where) => {
    test.each([
      ['read', 0, 0.1],
      ['read and write', 0.6, 0.1],
      ['never pause', 0.3, 0],
    ])(
      'that %s, a command waits for one earlier batch at most',
      async (_, writeRatio, pauseRatio) => {
        const site = await TimedSite.start()
        await site.fixTimes()
        const { world } = site.cluster
        const own = site.machineOf(role)
        const others = site.machines.filter((machine) => machine !== own)
        const write = () => set(world.pick(['session:other', `fill${world.eventCount}`]), 'v')
        for (const machine of where === 'the same member'
          ? [own, own, own]
          : [...others, ...others]) {
          site.startClient(
            machine,
            () => (world.chance(writeRatio) ? write() : GET),
            () => (world.chance(pauseRatio) ? 5 : world.between(0, ROUND_TRIP_MS)),
          )
        }
        // A batch also waits for the next requests of clients that never pause.
        const batchMs = ROUND_TRIP_MS + SYNC_MS + (pauseRatio === 0 ? 2 * ROUND_TRIP_MS : 0)
        for (let round = 0; round < 3; round++) {
          for (const { name, kind, tookMs } of await timePages(site, role, 5)) {
            const [roundTrips, syncs] = costs[kind]
            const aloneMs = roundTrips * ROUND_TRIP_MS + syncs * SYNC_MS
            expect.soft(tookMs, name).toBeLessThan(aloneMs + batchMs + SYNC_MS / 100)
          }
        }
      },
    )
  })
})

describe.each([4, 5])('%i machines', (count) => {
  async function expectThreeVoters(site: TimedSite): Promise<void> {
    await site.until(() => site.has([3, count]))
    for (const [role, costs] of ROLES) await expectCosts(site, role, costs)
    await expectCosts(site, 'standby', WITHOUT_QUORUM)
  }

  test('that all vote add a round trip to the reads and fills of every follower', async () => {
    const site = await TimedSite.start(count)
    await expectCosts(site, 'leader', AT_LEADER)
    await expectCosts(site, 'follower', WITHOUT_QUORUM)
  })

  test('with --max-voters 3 add that round trip only at a standby', async () => {
    await expectThreeVoters(await TimedSite.start(count, 3))
  })

  test('return to three voters after restarts with --max-voters 3', async () => {
    const site = await TimedSite.start(count)
    for (const machine of site.machines) {
      machine.membership = { ...DEFAULT_RULES, votersMax: 3 }
      machine.stopCleanly(100)
      await site.cluster.pass(3_000)
    }
    await expectThreeVoters(site)
  })

  test('with lease reads add no round trip, and need none for a hit', async () => {
    const site = await TimedSite.start(count)
    await site.cluster.pass(100)
    site.leader?.replica?.admin.changeSetting('reads', 'lease')
    await expectCosts(site, 'follower', { ...AT_FOLLOWER, hit: [0, 0] })
  })
})

test.each([
  { where: 'the leader', writeRatio: 1, messagesMax: 0.1, syncsMax: 0.07, repliesMin: 1_900 },
  { where: 'all members', writeRatio: 0, messagesMax: 0.14, syncsMax: 0.01, repliesMin: 3_500 },
  { where: 'all members', writeRatio: 0.5, messagesMax: 0.45, syncsMax: 0.1, repliesMin: 1_700 },
  { where: 'all members', writeRatio: 1, messagesMax: 0.35, syncsMax: 0.13, repliesMin: 1_400 },
])('50 clients of $where share their batches, with a write ratio of $writeRatio', async (load) => {
  const site = await TimedSite.start()
  await site.fixTimes()
  const { cluster } = site
  const { world } = cluster
  for (const { host } of site.machines) host.syncDelayMs = [0.2, 0.5]
  for (let at = 0; at < 50; at++) {
    site.startClient(
      load.where === 'the leader' ? site.machineOf('leader') : (site.machines[at % 3] as Machine),
      () => (world.chance(load.writeRatio) ? set(`session:${at}`, 'v') : GET),
      () => world.between(0.02, 0.3),
    )
  }
  await cluster.pass(80) // until the batching delays have adapted to the load
  const { messageCount, syncCount, replyCount } = site
  await cluster.pass(30)
  const replies = site.replyCount - replyCount
  expect(replies).toBeGreaterThan(load.repliesMin)
  expect((site.messageCount - messageCount) / replies).toBeLessThan(load.messagesMax)
  expect((site.syncCount - syncCount) / replies).toBeLessThan(load.syncsMax)
})

/**
 * Does random harm to a cluster, and compares what each process tells the page with what is true.
 * SEED and STEPS choose the run; TRACE=1 prints it.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { expect, onTestFinished } from 'vitest'
import type { PageSnapshot, Preview } from '../../../src/page/snapshot.ts'
import { eventually } from '../../support/eventually.ts'
import { longTest } from '../../support/long.ts'
import { Dice } from '../../support/random.ts'
import { type Host, PageCluster, type Shape } from './world.ts'

const SEED = Number(process.env.SEED ?? 1)
const STEPS = Number(process.env.STEPS ?? (process.env.LONG ? 15 : 7))
/** The page remembers a refusal for 5 s. */
const SETTLE_MS = 9_000
const SHAPES: Record<string, Shape> = {
  'three voters and one that stands by': { servers: 4, shards: 1, voters: 3 },
  'five voters': { servers: 5, shards: 1, voters: 5 },
  'two shards': { servers: 6, shards: 2, voters: 3 },
  'single copies': { servers: 3, shards: 2, voters: 1 },
  'one server alone': { servers: 1, shards: 1, voters: 1 },
}

function trace(line: string): void {
  if (process.env.TRACE) process.stderr.write(`${line}\n`)
}

/** What the pages say that is not so. */
async function untruths(world: PageCluster, startMs: number): Promise<string[]> {
  const tellers = [...world.live, ...(world.cluster.balancer ? [world.balancer] : [])]
  const replies = await Promise.all(tellers.map((at) => world.ask(at, '/v1/overview?history')))
  const [leaders, { reads, writes }] = await Promise.all([world.leaders(), world.service()])
  const spare =
    leaders.length < world.shape.shards ? 0 : Math.min(...leaders.map((one) => one.spare))
  const isAnyFull = world.live.some(({ room }) => room !== 'enough')
  // A voter with a full disk votes but stores nothing. If a quorum needs it, each new leader steps
  // down again (CheckQuorum), so two observations need not see the same leader.
  const isLeaderChanging = !reads && !writes && world.live.some(({ room }) => room === 'none')
  const liveIds = replies.map(({ status, text }) => status === 200 && JSON.parse(text).from)
  const said = new Set<string>()
  const found = replies.flatMap(({ status, text }) => {
    if (status !== 200) return [`no overview: ${text}`]
    const { verdict, shards, from, atMs }: PageSnapshot = JSON.parse(text)
    const { sentence, margin } = verdict
    said.add(`${sentence} ${margin}`)
    const promised = Number(/can lose (\w+)/.exec(margin)?.[1]?.replace('one', '1') ?? 0)
    const named = shards.flatMap(({ leader }) => leader ?? [])
    const isOpen = sentence.includes('log in')
    const ageMs = performance.now() - startMs
    const holds = {
      reads:
        isOpen ||
        (isAnyFull && sentence.includes('reads may fail')) ||
        sentence.includes('continue') === reads,
      writes: isOpen || sentence.includes('writes continue') === writes,
      margin:
        promised === Math.max(0, spare) || (promised === 0 && leaders.some((one) => !one.areFit)),
      leaders: isLeaderChanging
        ? named.every((id) => liveIds.includes(id))
        : `${named.sort()}` === `${leaders.map(({ id }) => id).sort()}`,
      gaps: shards
        .flatMap(({ reigns }) => reigns)
        .every(({ fromMs, gapMs }) => fromMs <= atMs && atMs - fromMs + (gapMs ?? 0) < ageMs),
    }
    const wrong = Object.entries(holds).flatMap(([name, isTrue]) => (isTrue ? [] : name))
    return wrong.length > 0 ? [`${wrong} at ${from ?? 'the balancer'}: ${sentence} ${margin}`] : []
  })
  trace(`  reads ${reads}, writes ${writes}, spare ${spare}: ${[...said].join(' | ')}`)
  return found
}

/** Makes a change if its preview allows it. @returns how it differed from that. */
async function change(
  world: PageCluster,
  dice: Dice,
  name: 'hand-over' | 'remove',
): Promise<string[]> {
  const leaders = await world.leaders()
  if (leaders.length === 0) return []
  const { id: leader, voters, shard } = dice.pick(leaders)
  const { id, cport } = dice.pick(voters.filter((one) => name === 'remove' || one.id === leader))
  const others = world.live.filter((host) => host.cport !== cport)
  const at = dice.pick(others.length > 0 ? others : world.live)
  const path = `/v1/changes/${name}?server=${id}`
  const { effects, obstacle }: Preview = JSON.parse((await world.ask(at, path)).text)
  const preview = obstacle ?? effects.join(' ')
  trace(`  ${preview}`)
  if (obstacle !== null) return []
  const { status, text } = await world.ask(at, path, 'POST')
  trace(`  ${text.trim()}`)
  await delay(2_000)
  const next = (await world.leaders()).find((one) => one.shard === shard)
  const isKept =
    name === 'remove'
      ? preview.includes(`Afterwards: ${next?.voters.length} voter`) &&
        next?.voters.every((one) => one.id !== id)
      : next && next.id !== id && preview.includes(next.id) && !text.includes(`to server ${id}`)
  return status === 200 && isKept ? [] : [`${preview} But: ${text.trim()}; ${next?.id} leads`]
}

function stepsOf(world: PageCluster, dice: Dice, complain: (lines: string[]) => void) {
  const { cluster } = world
  return {
    kill: (host) => cluster.killServer(host),
    pause: (host) => world.pause(host, true),
    restart: (host) => world.restart(host),
    'low disk': (host) => world.restart(host, 'low'),
    'full disk': (host) => world.restart(host, 'none'),
    'kill a leader': async () => {
      const { id, voters = [] } = (await world.leaders()).at(-1) ?? {}
      const cport = voters.find((voter) => voter.id === id)?.cport
      for (const host of world.live) if (host.cport === cport) await cluster.killServer(host)
    },
    'set the clock': (host) => host.process?.kill('SIGUSR2'),
    'fill the memory': (host) => world.fill(host, 'PUT'),
    'kill or start the balancer': () =>
      cluster.balancer ? cluster.killBalancer() : world.startBalancer(),
    'hand over': async () => complain(await change(world, dice, 'hand-over')),
    remove: async () => complain(await change(world, dice, 'remove')),
    mend: async (any) => {
      if (!cluster.balancer) await world.startBalancer()
      for (const host of world.hosts) world.pause(host, false)
      const ill = world.hosts.filter((host) => !world.live.includes(host) || host.room !== 'enough')
      await Promise.all(ill.map((host) => world.restart(host)))
      await world.fill(any, 'DELETE')
    },
  } satisfies Record<string, (host: Host) => unknown>
}

longTest.each(Object.entries(SHAPES))(
  'the page tells the truth of %s',
  async (_, shape) => {
    const dice = new Dice(1_000 * SEED + shape.servers)
    const startMs = performance.now()
    const world = await PageCluster.prepare(shape, () => dice.integer(-3_600_000, 3_600_000))
    onTestFinished(() => world.cluster.stop())
    const story: string[] = []
    const complaints: string[] = []
    const complain = (lines: string[]) => {
      for (const line of lines) trace(`  WRONG ${line}`)
      complaints.push(...lines.map((line) => `after step ${story.length}: ${line}`))
    }
    const steps = stepsOf(world, dice, complain)
    await steps.mend(dice.pick(world.hosts))
    await eventually('a cluster', async () => (await world.service()).writes, 60_000)
    await delay(2_000)
    while (story.length < STEPS) {
      const names = Object.keys(steps) as (keyof typeof steps)[]
      const name = story.length % 6 === 5 || world.live.length === 0 ? 'mend' : dice.pick(names)
      const host = dice.pick(world.hosts)
      story.push(`${name} (${world.hosts.indexOf(host)})`)
      trace(`${story.length}. ${story.at(-1)}`)
      await steps[name](host)
      const untilMs = performance.now() + SETTLE_MS
      await world.service() // so that the page has refusals to judge
      let found: string[]
      let isSettled: boolean
      do {
        await delay(1_200)
        // The pages are read at the start of a comparison, which can take seconds.
        isSettled = performance.now() >= untilMs
        found = await untruths(world, startMs)
      } while (found.length > 0 && !isSettled)
      complain(found)
    }
    expect(complaints, story.join(', ')).toEqual([])
  },
  120_000 + 40_000 * STEPS,
)

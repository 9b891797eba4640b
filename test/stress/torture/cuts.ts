/** Network partitions. */
import { setTimeout as delay } from 'node:timers/promises'
import { dice } from './dice.ts'
import { BRIEF_MS, type Fault, type Nemesis } from './nemesis.ts'
import type { LinkName, Machine, Network } from './netns.ts'

const CUT_MS = [300, 5_000] as const

/** @param network The servers' machines, and then the load balancer's, if any. */
export function cutFaults(network: Network, serverCount: number, nemesis: Nemesis): Fault[] {
  const servers = network.machines.slice(0, serverCount)
  const balancer = network.machines.slice(serverCount)

  const leaders = async () => {
    const addresses = (await nemesis.leaders()).map(({ place }) => place.sip)
    return servers.filter(({ place }) => addresses.includes(place.sip))
  }
  const cut =
    (...links: LinkName[]) =>
    async (machine: Machine) => {
      // Peers see no difference, but only a disabled interface makes the machine's sends fail.
      const sendsFail = dice.chance(0.3)
      for (const link of links) await network[sendsFail ? 'disable' : 'unplug'](machine, link)
      await delay(dice.between(...CUT_MS))
      for (const link of links) await network[sendsFail ? 'enable' : 'plug'](machine, link)
    }
  const mute = (from: readonly Machine[], to: readonly Machine[], bothWays: boolean) =>
    muteFor(network, from, to, bothWays, dice.between(...CUT_MS))

  return [
    {
      name: 'leader cut off from peers, clients reach it',
      weight: 7,
      run: async () => nemesis.with(await leaders(), cut('p0')),
    },
    {
      name: 'server cut off from peers, clients reach it',
      weight: 4,
      run: () => nemesis.with(servers, cut('p0')),
    },
    {
      name: 'leader cut off from all',
      weight: 3,
      run: async () => nemesis.with(await leaders(), cut('p0', 'c0')),
    },
    {
      name: 'load balancer cut off from servers',
      weight: 2 * balancer.length,
      run: () => nemesis.with(balancer, cut('p0')),
    },
    {
      name: 'two servers cut off from each other',
      weight: 4,
      run: async () => {
        const [a, b] = dice.shuffle(servers)
        if (!a || !b) return false
        await mute([a], [b], true)
        return true
      },
    },
    {
      name: 'traffic from the leader dropped',
      weight: 3,
      run: async () => {
        const from = await leaders()
        if (from.length > 0) await mute(from, servers, false)
        return from.length > 0
      },
    },
    {
      name: 'traffic to the leader dropped',
      weight: 3,
      run: async () => {
        const to = await leaders()
        if (to.length > 0) await mute(servers, to, false)
        return to.length > 0
      },
    },
    {
      name: 'no server reaches another',
      weight: 2,
      isAlone: true,
      run: async () => {
        await Promise.all(servers.map(cut('p0')))
        return true
      },
    },
  ]
}

/** Partitions of any one server that end shortly before or after a lease does. */
export function briefCuts(network: Network, serverCount: number, nemesis: Nemesis): Fault[] {
  const servers = network.machines.slice(0, serverCount)
  const mute = (from: readonly Machine[], to: readonly Machine[], bothWays: boolean) =>
    muteFor(network, from, to, bothWays, dice.between(...BRIEF_MS))
  return [
    {
      name: 'traffic to a server dropped briefly',
      weight: 15,
      run: () => nemesis.with(servers, (one) => mute(servers, [one], false)),
    },
    {
      name: 'traffic from a server dropped briefly',
      weight: 10,
      run: () => nemesis.with(servers, (one) => mute([one], servers, false)),
    },
    {
      name: 'server cut off from peers briefly',
      weight: 10,
      run: () => nemesis.with(servers, (one) => mute([one], servers, true)),
    },
  ]
}

async function muteFor(
  network: Network,
  from: readonly Machine[],
  to: readonly Machine[],
  bothWays: boolean,
  ms: number,
): Promise<void> {
  const muted: [Machine, Machine][] = from.flatMap((a) =>
    to.filter((b) => a !== b).map((b): [Machine, Machine] => [a, b]),
  )
  if (bothWays) muted.push(...muted.map(([a, b]): [Machine, Machine] => [b, a]))
  for (const [a, b] of muted) await network.mute(a, b)
  await delay(ms)
  for (const [a, b] of muted) await network.unmute(a, b)
}

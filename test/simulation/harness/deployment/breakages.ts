/** The ways in which one machine stays broken at the end of a seed, while the others must serve. */
import type { Machine } from '../clusters/token-machine.ts'
import { PORT_FAULTS } from '../environment/network.ts'
import { oneWay } from '../faults/actions/network.ts'
import type { Site } from './site.ts'

const FOREVER_MS = 1e9

/** The broken machine is no longer among `site.machines`. */
type Break = (site: Site, machine: Machine) => void

export const BREAKAGES = {
  dead: (site, machine) => site.destroy(machine),
  paused: (_, { host }) => host.pause(),
  deaf: (site, machine) => site.cut(oneWay(site.machines, [machine])),
  mute: (site, machine) => site.cut(oneWay([machine], site.machines)),
  'without datagrams': ({ network }, { host }) => network.datagramsLostTo.add(host.name),
  'without streams': ({ world, network, machines }, machine) => {
    const fault = world.pick(PORT_FAULTS)
    for (const link of oneWay(machines, [machine]))
      network.portFaults.set(`${link}:${machine.peerPort}`, fault)
  },
  'out of space': ({ driver }, { host }) => {
    driver.faults.count('disk taken')
    host.disk.isTakenByOthers = true
  },
  'with a hung disk': (_, { host }) => {
    host.syncDelayMs = [FOREVER_MS, FOREVER_MS]
  },
} satisfies Record<string, Break>

export type Breakage = keyof typeof BREAKAGES

/** A leader notices these. A half-open network can stay hidden until another machine leads. */
export const VISIBLE_BREAKAGES: readonly Breakage[] = [
  'dead',
  'paused',
  'out of space',
  'with a hung disk',
]

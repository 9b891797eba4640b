/** A token cluster for scripted tests, which has grown from a standalone server. */
import { bothWays } from '../faults/actions/network.ts'
import { SETTINGS, SmallCluster } from './small-cluster.ts'
import { type Image, Machine } from './token-machine.ts'

/** The first machine takes an image before each join. */
export async function grown(count: number) {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 0, { balancerCount: 0 })
  const { world, network } = cluster
  const all: Machine[] = []
  const pass = (ms: number) => cluster.pass(ms)
  const add = async (image?: Image, isMeantToJoin = true) => {
    const settings = { ...SETTINGS, timing: 'shipped', evictAfterMs: 8_000 } as const
    const machine = new Machine(world, network, `m${all.length + 1}`, [], settings, () => {})
    all[0]?.takeImage()
    machine.token = all[0]?.token ?? null
    if (image) machine.cloneFrom(image, isMeantToJoin)
    all.push(machine)
    machine.startAfter(0)
    await pass(3_000)
    return machine
  }
  const first = await add()
  await cluster.ask('growth on\r\n', first)
  await pass(100)
  first.token = { cluster: first.group ?? '', key: 'key 1', members: [first.address] }
  first.kill(0)
  await pass(1_000)
  while (all.length < count) await add()
  return {
    machines: all as [Machine, Machine, Machine],
    network,
    add,
    pass,
    isolate: (machine: Machine) => {
      for (const link of bothWays([machine], all)) network.cuts.add(link)
    },
    reconnect: () => network.cuts.clear(),
    recover: (machine: Machine) => {
      machine.needsRecovery = true
      machine.kill(100)
      return pass(4_000)
    },
    /** The names of the machines that have recorded their stop. */
    superseded: () => all.filter((each) => fileOf(each, 'superseded')).map(({ host }) => host.name),
  }
}

export function fileOf({ host }: Machine, name: string) {
  return host.disk.files().find((path) => path.endsWith(`/${name}`))
}

export function turnOff(...machines: Machine[]) {
  for (const machine of machines) machine.losePower({ contents: 'lose', names: 'lose' }, 1e9)
}

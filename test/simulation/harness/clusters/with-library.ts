import { type Client, type ConnectOptions, connect } from '../../../../src/client/client.ts'
import { ProgramIo } from '../runs/library-run.ts'
import type { Settings } from './processes.ts'
import { SmallCluster } from './small-cluster.ts'

/** Seeds to run: `count` by default, eight with LONG=1, or a range such as SEEDS=100-120. */
export function chosenSeeds(count: number): number[] {
  const { SEEDS, LONG } = process.env
  const [first = 1, last = first] = (SEEDS ?? `1-${LONG ? 8 : count}`).split('-').map(Number)
  return Array.from({ length: last - first + 1 }, (_, at) => first + at)
}

export async function started(settings: Partial<Settings> = {}, seed = 1): Promise<SmallCluster> {
  const cluster = new SmallCluster(() => {}, settings, seed)
  await cluster.settle()
  await cluster.pass(3_000)
  return cluster
}

export function clientOf(
  cluster: SmallCluster,
  name: string,
  options: ConnectOptions = {},
): Promise<Client> {
  const { io } = new ProgramIo(cluster.world, cluster, name)
  return within(cluster, 5_000, connect('lb:5002', { ...options, io }))
}

/** Awaits a promise for at most `ms` of simulated time. */
export async function within<T>(
  cluster: SmallCluster,
  ms: number,
  promise: Promise<T>,
): Promise<T> {
  let isDone = false
  const end = () => {
    isDone = true
  }
  promise.then(end, end)
  await cluster.world.runFor(ms, () => isDone)
  if (!isDone) throw new Error(`nothing within ${ms} ms`)
  return promise
}

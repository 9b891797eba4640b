/** A simulated standalone server that keeps `session:`, with or without a volatile cache. */
import { connect } from '../../../../src/client/client.ts'
import { MIB } from '../../../../src/protocol/bytes.ts'
import type { StartOptions } from '../../../../src/protocol/cluster/start-options.ts'
import { STANDALONE_TIMING } from '../../../../src/server/standalone.ts'
import { CRASH_POLICIES, type CrashPolicy } from '../../../support/io/memory-disk.ts'
import { ProgramIo } from '../runs/library-run.ts'
import { CLIENT_PORT, type ServerProcess, type Settings } from './processes.ts'
import { SmallCluster } from './small-cluster.ts'
import { within } from './with-library.ts'
import { Scenario } from './with-proxy.ts'

export const START_MS = 1_000
const LIMITS = { memoryBytes: MIB, diskReserveBytes: null }
const ADDRESS = { host: 's1', port: CLIENT_PORT }

export async function startVolatile(seed = 1, settings: Partial<Settings> = {}) {
  const standalone = prepareVolatile(seed, settings)
  await standalone.cluster.pass(START_MS)
  return standalone
}

/** The server starts with the first event. */
export function prepareVolatile(seed: number, settings: Partial<Settings>) {
  const configure = (server: ServerProcess, changes: Partial<StartOptions>) => {
    const standalone = { evicts: true, keep: ['session:'], isVolatile: true, ...changes }
    server.overrides = { standalone, balancers: [], timing: STANDALONE_TIMING }
  }
  const prepare = ({ servers: [first, ...others] }: SmallCluster) => {
    configure(first as ServerProcess, {})
    for (const other of others) other.overrides = { balancers: [] }
  }
  const cluster = new SmallCluster(prepare, { limits: LIMITS, ...settings }, seed)
  const scenario = new Scenario(cluster, { balancers: [], servers: [ADDRESS] })
  const [server] = cluster.servers as [ServerProcess]
  /** Cuts the power, and starts with these settings. */
  const restart = async (
    changes: Partial<StartOptions> = {},
    policy = CRASH_POLICIES[0] as CrashPolicy,
  ) => {
    configure(server, changes)
    server.losePower(policy, 10)
    await cluster.world.runFor(20_000, () => server.server !== null)
  }
  const library = (name: string) => {
    const { io } = new ProgramIo(cluster.world, cluster, name)
    return within(cluster, 5_000, connect({ servers: [`s1:${CLIENT_PORT}`] }, { io }))
  }
  /** @returns all replies, with spaces for line endings. */
  const ask = async (...requests: string[]) => {
    const replies = await scenario.connect(server).ask(`${requests.join('')}mn\r\n`, 'MN\r\n')
    return replies.split('\r\n').slice(0, -2).join(' ')
  }
  const stall = () => server.host.stallDisk()
  return { cluster, scenario, server, configure, restart, library, ask, stall }
}

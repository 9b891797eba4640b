/** Chooses the servers that `raftcached up` starts. Their data directories are named by client port. */
import { isFreePort } from '../../../src/io/http.ts'
import type { Disk } from '../../../src/io/io.ts'
import { PORT_STEP } from '../../../src/options/defaults.ts'
import type { UpOptions } from '../../../src/options/table.ts'
import { originOf } from '../../../src/protocol/cluster/cluster-id.ts'
import { clusterOfGroup } from '../../../src/protocol/cluster/shard-map.ts'
import { identityIn } from '../../../src/server/log/identity.ts'

const PORTS_MAX = 100

export interface ServerPorts extends Pick<UpOptions, 'cport' | 'servers'> {
  /** The client ports, in ascending order. By default they are consecutive. */
  readonly ports?: readonly number[]
}

interface FoundServer {
  readonly port: number
  readonly cluster: string
}

export function portsOf({ cport, servers, ports }: ServerPorts): readonly number[] {
  return ports ?? Array.from({ length: servers }, (_, k) => cport + k)
}

/**
 * Adds the servers of an earlier run to the default ones, unless flags say otherwise. The directory may
 * also have the data of another cluster, or of a server that the operator runs by hand.
 */
export async function chooseServers(
  disk: Disk,
  options: Pick<UpOptions, 'data' | 'cip' | 'cport' | 'servers' | 'lbcport'>,
  isGiven: (flag: 'cport' | 'servers') => boolean,
): Promise<ServerPorts> {
  const { data, cip: host, servers, lbcport } = options
  const found = await serversIn(disk, data)
  const usual = found.find(({ port }) => portsOf(options).includes(port))
  const cluster = usual?.cluster ?? (await clusterOfBalancer(disk, `${data}/lb-${lbcport}`))
  const stopped: number[] = []
  for (const { port } of found.filter((each) => each.cluster === cluster))
    if (await isFreePort({ host, port })) stopped.push(port)

  const cport = usual || isGiven('cport') ? options.cport : (stopped[0] ?? options.cport)
  if (isGiven('servers') || (isGiven('cport') && !usual)) return { cport, servers }
  // A server that is further away would get another server's client port as its peer port.
  const more = stopped.filter((port) => port >= cport + servers && port < cport + PORT_STEP)
  const ports = [...portsOf({ cport, servers }), ...more]
  return { cport, servers: ports.length, ports }
}

export async function unusedDataPorts(
  disk: Disk,
  options: ServerPorts & Pick<UpOptions, 'data'>,
): Promise<number[]> {
  const found = (await serversIn(disk, options.data)).map(({ port }) => port)
  return found.filter((port) => !portsOf(options).includes(port)).slice(0, PORTS_MAX)
}

async function serversIn(disk: Disk, data: string): Promise<FoundServer[]> {
  const found: FoundServer[] = []
  // The start reports a directory that cannot be used.
  for (const name of await disk.list(data).catch(() => [])) {
    const port = Number(/^srv-([1-9]\d*)$/.exec(name)?.[1])
    if (!(port <= 65_535)) continue
    const group = (await identityIn(disk, `${data}/${name}`).catch(() => null))?.clusterId
    if (group) found.push({ port, cluster: originOf(clusterOfGroup(group)) })
  }
  return found.sort((a, b) => a.port - b.port)
}

async function clusterOfBalancer(disk: Disk, directory: string): Promise<string | null> {
  const bytes = await disk.readFile(`${directory}/cluster`).catch(() => null)
  const [, group] = bytes?.toString().split(' ') ?? []
  return group ? originOf(clusterOfGroup(group)) : null
}

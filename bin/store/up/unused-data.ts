/**
 * Finds server data that `raftcached up` would leave unused, because directories are named by port.
 */
import type { Disk } from '../../../src/io/io.ts'
import type { UpOptions } from '../../../src/options/table.ts'
import { decodeIdentity } from '../../../src/server/log/identity.ts'

const PORTS_MAX = 100

export async function unusedDataPorts(
  disk: Disk,
  { data, cport, servers }: Pick<UpOptions, 'data' | 'cport' | 'servers'>,
): Promise<number[]> {
  const ports: number[] = []
  for (const name of await disk.list(data)) {
    const port = Number(/^srv-([1-9]\d*)$/.exec(name)?.[1])
    if (!(port <= 65_535) || (port >= cport && port < cport + servers)) continue
    const identity = await disk.readFile(`${data}/${name}/identity`).catch(() => null)
    if (identity && decodeIdentity(identity)?.clusterId) ports.push(port)
  }
  return ports.sort((a, b) => a - b).slice(0, PORTS_MAX)
}

/** Parses the addresses that a program passes to `connect`. Pure. */
import type { Address } from '../io/io.ts'
import { splitAddress } from '../io/io.ts'
import type { Cluster, Where } from './api.ts'
import { StoreError } from './errors.ts'
import { checkOnlyField } from './option-names.ts'

export interface Asked {
  readonly balancers: readonly Address[]
  readonly servers: readonly Address[]
}

/** @throws StoreError `invalid` if an address is malformed. */
export function parseCluster(cluster: Cluster): Asked {
  if (typeof cluster === 'object' && cluster !== null && 'servers' in cluster) {
    checkOnlyField('connect', cluster, 'servers')
    return { balancers: [], servers: parseList(cluster.servers, 'server') }
  }
  const list = Array.isArray(cluster) ? cluster : [cluster as Where]
  return { balancers: parseList(list, 'load balancer'), servers: [] }
}

function parseList(list: readonly Where[], whom: string): Address[] {
  if (!Array.isArray(list) || list.length === 0) {
    const example = whom === 'server' ? "{ servers: ['127.0.0.1:11211'] }" : "['10.0.0.8:5002']"
    throw new StoreError(
      'invalid',
      `connect: no ${whom} was named: give at least one host:port, as in ${example}`,
    )
  }
  return list.map(parseWhere)
}

function parseWhere(where: Where): Address {
  const address = typeof where === 'string' ? parseText(where) : where
  const { host, port } = address ?? {}
  const isPort = typeof port === 'number' && Number.isInteger(port) && port >= 1 && port <= 65_535
  if (typeof host !== 'string' || host === '' || !isPort) {
    const shown = JSON.stringify(where)
    throw new StoreError(
      'invalid',
      `connect: ${shown} is not an address: give one like 10.0.0.8:5002 or [fd00::8]:5002`,
    )
  }
  return { host, port }
}

function parseText(text: string): Address | null {
  const address = splitAddress(text)
  return address && { host: address.host, port: Number(address.port) }
}

/** Connects the commands of the client to the cluster that their flags name. */

import type { ClusterAccess } from '../../src/admin/cluster.ts'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import type { Client } from '../../src/client/api.ts'
import { connect } from '../../src/client/client.ts'
import { TRIES_ONCE } from '../../src/client/discovery.ts'
import { StoreError } from '../../src/client/errors.ts'
import { LoginError } from '../../src/client/login.ts'
import type { Io } from '../../src/io/io.ts'
import type { ClusterStatus } from '../../src/protocol/cluster/status.ts'
import { FileError } from '../../src/transfer/errors.ts'
import type { ClusterFlags } from '../lib/cluster-flags.ts'
import { balancersOf, clusterWith, ioToReach, readCredentials } from '../lib/cluster-flags.ts'
import { printWarning } from '../lib/credentials/secret-file.ts'
import type { CliContext } from './commands.ts'

export interface ClientFlags extends ClusterFlags {
  readonly json?: boolean
  readonly timeout?: number
}

export async function withClient<T>(
  io: Io,
  flags: ClientFlags,
  use: (context: CliContext, cluster: ClusterAccess) => Promise<T>,
): Promise<T> {
  const wayIn = await readCredentials(io.disk, flags, printWarning).catch((error: Error) => {
    throw new FileError(error.message)
  })
  const timeoutMs = flags.timeout
  const cluster = clusterWith(io, flags, wayIn)
  const { login, tls } = wayIn
  const options = {
    login,
    tls: tls && { ca: tls.ca, cert: tls.cert, key: tls.key },
    io: ioToReach(io, flags),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
    [TRIES_ONCE]: true,
  }
  const client: Client = await connect(
    flags.server ? { servers: [flags.server] } : balancersOf(flags),
    options,
  )
  const status = () => statusOf(cluster)
  try {
    return await use({ client, disk: io.disk, status, timeoutMs }, cluster)
  } finally {
    await client.close()
  }
}

/** @throws StoreError if no load balancer or server responds. */
function statusOf(cluster: ClusterAccess): Promise<ClusterStatus> {
  return fetchStatus(cluster.io, cluster.asked, cluster.whom).catch((error: Error) => {
    throw error instanceof LoginError ? error : new StoreError('unreachable', error.message)
  })
}

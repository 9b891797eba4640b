/** What a server knows about itself and its disk. */

import type { DiskHealth } from '../../../src/server/limits/capacity-rules.ts'
import type { ServerFacts } from '../../../src/server/service/stats-reply.ts'

export const SERVER_FACTS: ServerFacts = {
  pid: 42,
  uptimeS: 100,
  wallMs: 1_700_000_000_999,
  userCpuMs: 1_500,
  systemCpuMs: 0.25,
  itemCount: 30_000,
  itemBytes: 3_000_001,
  itemsAfter: () => null,
  logTimeAheadMs: 0,
  memoryLimitBytes: Number.POSITIVE_INFINITY,
  logSyncCount: 7,
  disk: {
    freeBytes: 5e9,
    keptBytes: 3e8,
    warningBytes: 6e8,
    logBytes: 1_000,
    keystoreBytes: 2_000,
  },
  settings: { reads: 'lease' },
  connectionsMax: 10_000,
  idleTimeoutS: 0,
  verbosity: 1,
  client: { host: '127.0.0.1', port: 11_211 },
  isAuthNeeded: false,
  mayShutDown: false,
  version: '0.2.0',
  balancers: [],
  connectionCount: 2,
  connections: () => [],
}

export const HEALTHY_DISK: DiskHealth = {
  room: 'enough',
  freeBytes: 1e9,
  keptBytes: 1e6,
  slowForMs: 0,
  owedIndex: 0,
  mendedCount: 0,
}

/** Which test files run where. See docs/internals/testing.md. */
import { readdirSync } from 'node:fs'
import { ROOT } from './support/root.ts'

/** The directories of `test` that each suite runs. Every test file must be in one of them. */
export const SUITES: Readonly<Record<string, readonly string[]>> = {
  fast: ['unit', 'smoke'],
  integration: ['integration', 'simulation', 'e2e'],
  compat: ['compat'],
  stress: ['stress'],
}

/**
 * The files of the slower suites that `.ci/run` runs, by area, without `.test.ts`. A slow file is left
 * to the release gate if faster files cover its area.
 */
export const CI_FILES: Readonly<Record<string, readonly string[]>> = {
  storage: [
    'integration/server/power-cut',
    'simulation/only-copy',
    'e2e/replaced-directory',
    'integration/server/log/no-space',
    'integration/server/keystore/keystore-file',
    'integration/server/inspect/verify',
    'integration/server/discovery/relocation/copied-directory',
  ],
  replication: [
    'simulation/deposed',
    'simulation/rollback/rollback',
    'simulation/forming',
    'simulation/token/token',
    'simulation/token/follower-leases',
    'simulation/token/cache-leases',
    'simulation/token/splits',
    'simulation/token/late-answer',
    'simulation/token/catching-up',
    'simulation/token/moves',
    'simulation/token/clones',
    'simulation/token/departures',
    'e2e/token-cluster',
    'simulation/missing-servers',
    'simulation/slow',
    'simulation/stalled-follower',
    'simulation/waiting',
    'simulation/writes',
    'integration/server/replica/commands',
    'smoke/processes',
  ],
  time: ['simulation/paused-expiry', 'simulation/calls/expiry-and-listing'],
  limits: [
    'simulation/memory-limit',
    'simulation/lower-limit',
    'integration/server/limits/no-space',
    'integration/server/memcached/client-memory',
  ],
  cache: [
    'simulation/eviction',
    'simulation/session-locks',
    'simulation/cache/cache-mode',
    'simulation/cache/refused-sets',
    'simulation/token/missed-invalidations',
    'e2e/held-port',
    'simulation/volatile/volatile-cache',
    'simulation/volatile/persistent-sessions',
    'e2e/key-defaults',
    'e2e/pipelined-commands',
  ],
  shards: [
    'simulation/shards/stories',
    'simulation/shards/flushes',
    'simulation/shards/growing',
    'simulation/resharding/regressions',
    'integration/admin/lost-shard',
  ],
  library: [
    'simulation/calls/idempotent-writes',
    'simulation/calls/discovery',
    'simulation/calls/watch',
    'integration/client/key-prefix',
    'integration/client/values',
  ],
  proxy: ['simulation/proxy/failover', 'simulation/proxy/identity', 'e2e/proxy'],
  protocols: ['integration/protocol/memcached/text', 'e2e/memcached-tool'],
  http: ['e2e/http/default-keys', 'e2e/http/history', 'e2e/metrics'],
  security: ['e2e/auth/newcomer', 'integration/auth/tls', 'e2e/proxy-audit'],
  operation: ['e2e/serve', 'simulation/diagnosis', 'simulation/backup-and-restore'],
  deployment: [
    'compat/examples/deploy',
    'compat/kubernetes/chart',
    'integration/start-watch',
    'compat/package/firewall',
    'e2e/readiness',
    'integration/server/memcached/handover',
    'integration/server/snapshots/preload',
    'integration/io/connection-queues',
    'integration/io/stand-in',
  ],
  applications: ['compat/clients/proxy', 'compat/page/single-server'],
  releases: ['compat/release/data'],
  procedures: [
    'simulation/procedures/host-contract',
    'simulation/procedures/rules',
    'simulation/procedures/copies',
    'e2e/write-pause',
  ],
  simulator: ['simulation/planted-bugs', 'simulation/summary', 'simulation/plans'],
}

/**
 * Files and directories that never wait in real time, so that they pass with any share of the CPU.
 * The release gate runs them in the background.
 */
export const COMPUTING: readonly string[] = [
  'test/simulation/',
  'test/integration/server/keystore/',
  'test/integration/server/log/',
  'test/integration/server/power-cut.test.ts',
  'test/integration/server/shards/',
]

/**
 * Files and directories that measure time, depend on the timeouts of other programs, or take both
 * cores themselves. The release gate runs these files last, one at a time.
 */
export const ALONE: readonly string[] = [
  'test/e2e/client-failover.test.ts',
  'test/e2e/clients.test.ts',
  'test/e2e/failover.test.ts',
  'test/e2e/greedy-clients.test.ts',
  'test/e2e/http/greedy.test.ts',
  'test/e2e/resident-memory.test.ts',
  'test/e2e/restarts.test.ts',
  'test/e2e/serve.test.ts',
  'test/e2e/token-cluster.test.ts',
  'test/compat/clients/cache-mode.test.ts',
  'test/compat/clients/maintenance.test.ts',
  'test/compat/clients/settings.test.ts',
  'test/compat/examples/rollouts.test.ts',
  'test/compat/memcached-suite/',
  'test/compat/release/token-upgrade.test.ts',
  'test/compat/release/upgrade.test.ts',
  'test/integration/io/',
  'test/integration/server/memcached/handover.test.ts',
  'test/stress/',
  'test/unit/io/',
]

/**
 * These run alone if they include their long tests. A fleet of machines takes both cores, so that
 * servers can miss their timeouts, in the fleet and in the tests beside it. To save time, the release
 * gate gives each file a CPU group instead, and runs two at a time.
 */
export const ALONE_IF_LONG: readonly string[] = [
  'test/compat/applications/',
  'test/compat/examples/web-machines.test.ts',
  'test/compat/keep/crawlers.test.ts',
  'test/compat/kubernetes/pods.test.ts',
  'test/compat/outages/',
  'test/compat/package/',
  'test/compat/page/long-running.test.ts',
  'test/compat/page/secured.test.ts',
  'test/compat/release/data.test.ts',
  'test/e2e/advice.test.ts',
  'test/e2e/config-lists.test.ts',
  'test/e2e/auth/random-cluster.test.ts',
  'test/e2e/http/store-node.test.ts',
  'test/e2e/membership.test.ts',
  'test/e2e/resharding.test.ts',
  'test/e2e/scenarios.test.ts',
]

/**
 * Files of `ALONE_IF_LONG` whose servers miss their timeouts with one core. The release gate treats these
 * files like `ALONE`. Add a file only if its failure is due to a lack of CPU time.
 */
export const NEEDS_BOTH_CORES: readonly string[] = [
  'test/compat/applications/applications.test.ts',
  'test/compat/outages/outages.test.ts',
  'test/compat/package/three-machines.test.ts',
  'test/compat/release/data.test.ts',
  'test/e2e/http/store-node.test.ts',
  'test/e2e/resharding.test.ts',
]

export function onlyComputes(file: string): boolean {
  // This file waits for child processes.
  if (file === 'test/simulation/planted-bugs.test.ts') return false
  return COMPUTING.some((path) => file.startsWith(path))
}

export function runsAlone(file: string, hasLongTests: boolean): boolean {
  return [...ALONE, ...(hasLongTests ? ALONE_IF_LONG : [])].some((path) => file.startsWith(path))
}

export function needsBothCores(file: string): boolean {
  return runsAlone(file, false) || NEEDS_BOTH_CORES.includes(file)
}

/** @param suite A key of `SUITES`, `ci`, or undefined for all files. */
export function filesOf(suite: string | undefined): string[] {
  if (suite === 'ci') {
    return Object.values(CI_FILES).flatMap((names) => names.map((name) => `test/${name}.test.ts`))
  }
  const directories = suite === undefined ? Object.values(SUITES).flat() : SUITES[suite]
  if (!directories) throw new Error(`there is no suite named ${suite}: see test/suites.ts`)
  return directories.flatMap((directory) =>
    readdirSync(`${ROOT}/test/${directory}`, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.test.ts'))
      .map((name) => `test/${directory}/${name}`),
  )
}

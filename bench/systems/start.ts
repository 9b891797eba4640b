/** How each system is started, by name. */
import { startBare } from './bare.ts'
import { startEtcd } from './etcd.ts'
import { startMemcached } from './memcached.ts'
import { startProxy, startTwemproxy } from './proxies.ts'
import { startBuild, startRaftcached, startSecured, startShards } from './raftcached.ts'
import { startRedis } from './redis.ts'
import type { StartOptions, System, SystemName } from './system.ts'

const STARTS: Readonly<Record<SystemName, (options: StartOptions) => Promise<System>>> = {
  raftcached: startRaftcached,
  build: startBuild,
  shards: startShards,
  key: (options) => startSecured('key', options),
  tls: (options) => startSecured('tls', options),
  proxy: startProxy,
  twemproxy: startTwemproxy,
  etcd: startEtcd,
  redis: startRedis,
  memcached: () => startMemcached(),
  bare: startBare,
}

/** @throws UnavailableError if the system is not installed or does not support the options. */
export function startSystem(name: SystemName, options: StartOptions): Promise<System> {
  return STARTS[name](options)
}

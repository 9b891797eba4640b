/** How each system is started, by name. */
import { startBare } from './bare.ts'
import { startEtcd } from './etcd.ts'
import { startMemcached } from './memcached.ts'
import { startLibrary, startProxy, startTwemproxy } from './proxies.ts'
import { startBuild, startLease, startRaftcached, startSecured, startShards } from './raftcached.ts'
import { startRedis } from './redis.ts'
import { startServe } from './serve.ts'
import type { StartOptions, System, SystemName } from './system.ts'

const STARTS: Readonly<Record<SystemName, (options: StartOptions) => Promise<System>>> = {
  raftcached: startRaftcached,
  build: startBuild,
  shards: startShards,
  key: (options) => startSecured('key', options),
  tls: (options) => startSecured('tls', options),
  lease: startLease,
  serve: () => startServe(),
  proxy: (options) => startProxy('proxy', options),
  'lease proxy': (options) => startProxy('lease proxy', options),
  'build proxy': (options) => startProxy('build proxy', options, options.build),
  library: (options) => startLibrary('library', options),
  'lease library': (options) => startLibrary('lease library', options),
  twemproxy: startTwemproxy,
  etcd: startEtcd,
  redis: () => startRedis('redis'),
  'redis wait': () => startRedis('redis wait'),
  'redis alone': () => startRedis('redis alone'),
  memcached: () => startMemcached(),
  bare: startBare,
}

/** @throws UnavailableError if the system is not installed or does not support the options. */
export function startSystem(name: SystemName, options: StartOptions): Promise<System> {
  return STARTS[name](options)
}

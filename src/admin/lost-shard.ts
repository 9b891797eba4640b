/**
 * Finds out what `raftcached recover --lost` needs to know about a shard that has no server left.
 *
 * The surviving servers are the source: a load balancer that was replaced may know nothing of that
 * shard, or only its group from before an earlier recovery.
 */

import { askBalancers } from '../client/balancer-client.ts'
import { addressOf } from '../client/cluster/status-reply.ts'
import { isSuccessor, originOf } from '../protocol/cluster/cluster-id.ts'
import {
  SETTINGS,
  type SettingValues,
  withPortableReads,
  withSetting,
} from '../protocol/cluster/settings.ts'
import { clusterOfGroup, type LostShard } from '../protocol/cluster/shard-map.ts'
import type { ClusterStatus, MemberStatus } from '../protocol/cluster/status.ts'
import type { ClusterAccess } from './cluster.ts'
import { fetchStatus } from './fetch-status.ts'
import { readStats } from './observe.ts'

const TIMEOUT_MS = 2_000

/** @throws Error if the shard is unknown, or if a server with its data is running. */
export async function findLostShard(cluster: ClusterAccess, name: string): Promise<LostShard> {
  const first = await fetchStatus(cluster.io, cluster.asked, cluster.whom)
  const { answers, failure } = await askServers(cluster, first)
  const statuses = [first, ...answers.values()]
  const lost = newestGroup(statuses, name)
  if (!lost) throw new Error(whyUnknown(statuses, name, failure))
  const survivor = survivorOf(lost.group, first, answers)
  if (survivor) {
    throw new Error(
      `server ${survivor} of shard ${name} is still running: stop it, and recover its directory without --lost`,
    )
  }
  const settings = await fetchSettings(cluster, first, answers, lost.group)
  return { ...lost, isSingle: statuses.some(({ isSingle }) => isSingle), settings }
}

/** The settings of the first surviving server that reports them, preferably a leader. */
async function fetchSettings(
  { servers }: ClusterAccess,
  { members, shards = [] }: ClusterStatus,
  answers: Answers['answers'],
  group: string,
): Promise<SettingValues | undefined> {
  const survivors = members.filter(({ id }) => {
    const { cluster = null, shards } = answers.get(id) ?? {}
    return shards && cluster !== null && clusterOfGroup(cluster) === clusterOfGroup(group)
  })
  const leaders = survivors.filter(({ id }) => shards.some(({ leader }) => leader === id))
  const addresses = [...new Set([...leaders, ...survivors])].map(addressOf)
  const read = (lines: string[]): SettingValues => {
    const stats = readStats(lines)
    let values: SettingValues = {}
    for (const setting of SETTINGS) {
      const word = setting.canonical(stats.get(setting.stat) ?? '')
      if (word !== null && word !== setting.defaultWord) values = withSetting(values, setting, word)
    }
    return withPortableReads(values)
  }
  return askBalancers(servers, addresses, 'stats settings', read, 'server').catch(() => undefined)
}

interface Answers {
  /** Keyed by the ID of the server that was expected at the address. */
  readonly answers: ReadonlyMap<string, ClusterStatus>
  /** Why one of the running servers did not answer. */
  readonly failure: string | null
}

async function askServers(
  { servers }: ClusterAccess,
  { members }: ClusterStatus,
): Promise<Answers> {
  const answers = new Map<string, ClusterStatus>()
  let failure: string | null = null
  const ask = async ({ id, cip, cport, alive }: MemberStatus): Promise<void> => {
    try {
      const address = { host: cip, port: cport }
      answers.set(id, await fetchStatus(servers, [address], 'server', TIMEOUT_MS))
    } catch (error) {
      if (alive) failure = (error as Error).message
    }
  }
  const running = members.filter(({ alive, cluster }) => alive !== false && cluster !== null)
  await Promise.all(running.map(ask))
  return { answers, failure }
}

/** The shard's group after its latest recovery. Servers of other clusters are ignored. */
function newestGroup(
  statuses: readonly ClusterStatus[],
  name: string,
): Omit<LostShard, 'isSingle'> | null {
  const [own] = statuses.flatMap(({ shards = [] }) => shards.flatMap(({ group }) => group ?? []))
  let newest: Omit<LostShard, 'isSingle'> | null = null
  for (const { shards = [] } of statuses) {
    const group = shards.find(({ shard }) => `${shard}` === name)?.group
    if (!group || shards.length < 2 || clusterOfGroup(group) !== clusterOfGroup(own ?? '')) continue
    if (!newest || isSuccessor(group, newest.group)) newest = { group, count: shards.length }
  }
  return newest
}

function whyUnknown(
  statuses: readonly ClusterStatus[],
  name: string,
  failure: string | null,
): string {
  if (failure !== null)
    return `shard ${name} is not known, and a server was not reached: ${failure}`
  if (statuses.some(({ shards = [] }) => shards.length > 1)) {
    return `no shard ${name} is known: start the servers of the other shards; raftcached shards lists the shards`
  }
  if (statuses.some(({ cluster }) => cluster !== null)) {
    return 'the cluster has one shard: if no server is left, use raftcached restore'
  }
  return 'no server with data has registered: start the servers of the other shards, or use raftcached restore if none is left'
}

/** The id of a running server that has data of the group, or of a recovery of it. */
function survivorOf(
  group: string,
  first: ClusterStatus,
  answers: Answers['answers'],
): string | undefined {
  const isOfShard = (id: string | null): boolean =>
    id !== null && originOf(id) === originOf(group) && !isSuccessor(group, id)
  const members = [first, ...answers.values()].flatMap((status) => status.members)
  const member = members.find(({ cluster, alive, lastIndex }) => {
    return isOfShard(cluster) && alive && lastIndex !== 0
  })
  // A server that is still loading its data names its group, and nothing else.
  const loading = [...answers].find(([, status]) => !status.shards && isOfShard(status.cluster))
  const leader = first.shards?.find((shard) => isOfShard(shard.group))?.leader
  return member?.id ?? loading?.[1].server ?? loading?.[0] ?? leader ?? undefined
}

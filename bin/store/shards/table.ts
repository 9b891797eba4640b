/**
 * `raftcached shards`: shows each shard's hash ranges, servers and pending changes. These follow
 * from the placement rules (src/protocol/cluster/placement.ts) and from each leader's membership
 * report.
 */
import type { ClusterAccess } from '../../../src/admin/cluster.ts'
import { describeRanges } from '../../../src/admin/format.ts'
import type { Observation } from '../../../src/admin/observation.ts'
import { observe } from '../../../src/admin/observe.ts'
import { isMember, type MemberOverview } from '../../../src/admin/observed-shard.ts'
import { overviewOf, type ShardOverview, shardsOf } from '../../../src/admin/overview.ts'
import { describeVotes, roleText } from '../../../src/admin/roles.ts'
import { addressText } from '../../../src/io/io.ts'
import { placementOf } from '../../../src/protocol/cluster/placement.ts'
import { printable, printableJson } from '../../../src/protocol/printable.ts'
import { printing } from '../../lib/output.ts'

export interface ShardPlan extends Omit<ShardOverview, 'members'> {
  readonly members: readonly ShardMember[]
  /** What is wrong, and what to do; null if nothing is. */
  readonly problem: string | null
}

interface ShardMember
  extends Pick<MemberOverview, 'id' | 'cip' | 'cport' | 'voter' | 'role' | 'alive'> {
  /** The server's failure domain; by default its host. */
  readonly zone: string
}

export interface ShardListing {
  /** The cluster's ID. */
  readonly cluster: string | null
  /** Why not every shard has a leader; null if all have one. */
  readonly whyNoLeader: string | null
  /** The shard that the next new server joins, unless its zone is one of `nextInZones`. */
  readonly next: number
  /** The zones whose next server joins a different shard, and that shard. */
  readonly nextInZones: Readonly<Record<string, number>>
  /**
   * The shards, each with a `problem` (text or null), and with `members` as objects: `id`, `cip`,
   * `cport`, `zone`, `voter`, `role` and `alive`.
   */
  readonly shards: readonly ShardPlan[]
  /** Migration progress; null if no keys remain to migrate. */
  readonly moving: string | null
}

export async function showShards(cluster: ClusterAccess, flags: { json?: boolean }): Promise<void> {
  const plan = shardListingOf(await observe(cluster, new Map()))
  await printing(async (out) => {
    out.line(flags.json ? printableJson(plan) : describePlan(plan).trimEnd())
  })
}

export function shardListingOf(observation: Observation): ShardListing {
  const { cluster, whyNoLeader, members: all, isSingle = false } = overviewOf(observation)
  const known = shardsOf(observation)
  const shards = known.map((shard): ShardPlan => {
    const members = all.filter(({ id }) => shard.members.includes(id)).filter(isMember)
    return {
      ...shard,
      members: members.map(({ id, cip, cport, sip, voter, role, alive, zone = sip }) => {
        return { id, cip, cport, zone, voter, role, alive }
      }),
      problem: problemOf(shard, isSingle),
    }
  })
  const live = shards.map(({ members, leader }) => {
    const servers = members
      .filter(({ alive }) => alive !== false)
      .map(({ id, zone }) => ({ id, zone }))
    return { servers, sizeMax: leader === null && servers.length > 0 ? 0 : undefined }
  })
  const zones = live.flatMap(({ servers }) => servers.map(({ zone }) => zone))
  const nextIn = (zone: string) => placementOf(live, [{ id: '', zone }]).get('') ?? 0
  const next = nextIn('')
  const others = [...new Set(zones)].sort().filter((zone) => nextIn(zone) !== next)
  const nextInZones = Object.fromEntries(others.map((zone) => [zone, nextIn(zone)]))
  const moving = [...observation.told.values()].map((status) => status.moving).find(Boolean) ?? null
  return { cluster, whyNoLeader, next, nextInZones, shards, moving }
}

function problemOf(shard: ShardOverview, isSingle: boolean): string | null {
  const { leader, whyNoLeader, voters } = shard
  if (leader === null) return `no leader: ${whyNoLeader}`
  if (isSingle || voters > 2) return null
  return voters === 1
    ? 'too few servers: the shard needs two to accept writes, and three to tolerate a failure'
    : 'too few servers: the shard needs three to tolerate a failure'
}

export function describePlan(plan: ShardListing): string {
  const { cluster, whyNoLeader, next, nextInZones, shards, moving } = plan
  const count = shards.length
  if (cluster === null) return `${printableLine(`cluster (none yet): ${whyNoLeader}`)}\n`
  const lines = [
    `cluster ${cluster}: ${count === 1 ? 'one shard, which has all keys' : `${count} shards`}`,
  ]
  if (count > 1) {
    const others = Object.entries(nextInZones).map(([zone, shard]) => {
      return `; one in zone ${zone} joins shard ${shard}`
    })
    lines.push(`the next new server joins shard ${next}${others.join('')}`)
  }
  if (moving !== null) lines.push(`keys move: ${moving}`)
  for (const shard of shards) lines.push('', ...describeShard(shard))
  return lines.map((line) => `${printableLine(line)}\n`).join('')
}

function printableLine(text: string): string {
  return printable(Buffer.from(text))
}

function describeShard(plan: ShardPlan): string[] {
  const { shard, ranges, leader, members, membership, problem } = plan
  const who = leader === null ? 'no leader' : `server ${leader} leads`
  const rows = members.map((member) => [
    member.id,
    roleText(member),
    addressText({ host: member.cip, port: member.cport }),
    `zone ${member.zone}`,
  ])
  const widths = [0, 1, 2].map((at) => Math.max(...rows.map((row) => row[at]?.length ?? 0)))
  return [
    `shard ${shard}: ${describeRanges(ranges)}, ${who}`,
    ...(problem === null ? [] : [`! ${problem}`]),
    ...rows.map((row) => `  ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join('  ')}`),
    `  ${describeVotes(plan)}${membership === null ? '' : `; ${membership}`}`,
  ]
}

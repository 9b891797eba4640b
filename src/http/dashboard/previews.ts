/** Describes the effects of a cluster change, or why it is not possible. Pure. */

import { isDiskFull, mayBeStuck } from '../../admin/gauges.ts'
import type { Observation } from '../../admin/observation.ts'
import { migrationProgress } from '../../admin/observation.ts'
import { faultsOf, isMember, votesOf } from '../../admin/observed-shard.ts'
import { overviewOf, shardsOf } from '../../admin/overview.ts'
import { describeResharding } from '../../admin/reshard.ts'
import { describeVotes } from '../../admin/roles.ts'
import { toleranceOf } from '../../admin/tolerance.ts'
import { addressText } from '../../io/io.ts'
import type { Preview } from '../../page/snapshot.ts'
import { counted } from '../../protocol/words.ts'

export type ClusterChange =
  | { readonly name: 'hand-over' | 'remove'; readonly server: string }
  | { readonly name: 'reshard'; readonly count: number }
  | { readonly name: 'stop-move' }

/** The list of effects, or the reason why the change is not possible. */
type Effects = readonly string[] | string

export function previewOf(change: ClusterChange, observation: Observation): Preview {
  const preview = (command: string, effects: Effects): Preview =>
    typeof effects === 'string'
      ? { effects: [], obstacle: effects, command }
      : { effects, obstacle: null, command }
  switch (change.name) {
    case 'hand-over':
      return preview(
        `raftcached hand-over ${change.server}`,
        transferring(change.server, observation),
      )
    case 'remove':
      return preview(`raftcached remove ${change.server}`, removing(change.server, observation))
    case 'reshard':
      return preview(`raftcached shards ${change.count}`, resharding(change.count, observation))
    case 'stop-move':
      return preview('raftcached shards --cancel', stopping(observation))
  }
}

/** Only servers that just replied count as alive: peers report a dead server as alive for 3 s. */
function membersOf(observation: Observation) {
  const members = overviewOf(observation).members.filter(isMember)
  return members.map((member) => ({ ...member, alive: observation.answering.has(member.id) }))
}

/** A server and the other members of its shard, or the reason why it cannot be changed. */
function membershipOf(id: string, observation: Observation) {
  const shard = shardsOf(observation).find(({ members }) => members.includes(id))
  const members = membersOf(observation).filter((one) => shard?.members.includes(one.id))
  const self = members.find((member) => member.id === id)
  if (!shard || !self) return `Server ${id} is not a member.`
  if (shard.leader === null) return `That needs a leader: ${shard.whyNoLeader}.`
  if (!observation.answering.has(shard.leader)) {
    return `That needs a leader: server ${shard.leader} does not answer.`
  }
  return { self, leader: shard.leader, others: members.filter((member) => member !== self) }
}

function transferring(id: string, observation: Observation): Effects {
  const membership = membershipOf(id, observation)
  if (typeof membership === 'string') return membership
  if (membership.leader !== id)
    return `Server ${id} is not the leader; server ${membership.leader} is.`
  const live = membership.others.filter(({ voter, alive }) => voter && alive)
  if (live.length === 0) return 'No other voter is reachable to become the leader.'
  if (live.every(isDiskFull)) return 'No other voter has the disk space to lead.'
  const healthy = live.filter((one) => faultsOf(one).length === 0 && !isDiskFull(one))
  const successors = (healthy.length > 0 ? healthy : live).map((successor) => successor.id)
  return [
    `Server ${id} brings ${successors.join(' or ')} up to date and transfers leadership to it.`,
    'Requests wait for the new leader meanwhile. No acknowledged write is lost.',
    `Server ${id} stays a voter, and may be elected again.`,
  ]
}

function removing(id: string, observation: Observation): Effects {
  const membership = membershipOf(id, observation)
  if (typeof membership === 'string') return membership
  const { self, leader, others } = membership
  const { hasToken, server } = observation.status
  // The request is tunneled through this server, so it could not see its own removal through.
  if (hasToken && (id === server || !others.some(({ voter }) => voter)))
    return 'Run raftcached leave on that machine instead.'
  if (self.voter && overviewOf(observation).isSingle) {
    return `Server ${id} is the only voter for its keys, and a single-copy cluster cannot replace it.`
  }
  const able = others.filter((one) => one.alive && !mayBeStuck(one))
  const successor = self.voter ? able.find(({ voter }) => !voter) : undefined
  const before = votesOf(others)
  if (self.voter && !successor && before.voters < 3 && !hasToken) {
    return `Removing it would leave ${counted(before.voters, 'voter')}. Start another server first, which then takes its place.`
  }
  if (before.alive < before.majority) return 'The other voters alone would have no live majority.'
  if (votesOf(able).alive < before.majority) {
    return 'The other voters alone would have no live majority with disk space.'
  }
  const full = others.filter(
    (one) => (one.voter || one === successor) && one.alive && isDiskFull(one),
  )
  const members = others.map((one) => (one === successor ? { ...one, voter: true } : one))
  const { voters, alive, majority } = votesOf(members)
  const { mayFail } = toleranceOf({ members, observation, status: { leader } })
  return [
    ...(leader === id ? [`Server ${id} is the leader, so it transfers leadership first.`] : []),
    `Server ${id}, ${addressText({ host: self.cip, port: self.cport })}, leaves the cluster${self.alive ? ' and stops; its clients lose their connections' : ''}.`,
    ...(successor ? ['A standby server is promoted to voter in its place.'] : []),
    hasToken && others.length < 3
      ? 'Afterwards, writes rest on the disk of the leader alone.'
      : `Afterwards: ${describeVotes({ voters, votersAlive: alive, mayFail })}.`,
    ...full.map((one) => `Server ${one.id} is out of disk space, so it does not count for writes.`),
    ...(alive - full.length < majority
      ? ['Writes will be refused until more voters have disk space.']
      : []),
    hasToken
      ? 'Its data stays on its disk. To add it again, run raftcached join there.'
      : 'Its data stays on its disk. If it is started again, it joins again.',
  ]
}

function resharding(count: number, observation: Observation): Effects {
  if (observation.status.hasToken) return 'A token cluster has one shard.'
  const { isSingle } = overviewOf(observation)
  const shards = shardsOf(observation)
  const unled = shards.find(({ leader, ranges }) => leader === null && ranges.length > 0)
  if (unled) return `That needs a leader: ${unled.whyNoLeader}.`
  const live = membersOf(observation).filter(({ alive }) => alive).length
  const needed = count * (isSingle ? 1 : 2)
  if (live < needed) {
    return `${count} shards need ${needed} servers, and ${live} answer: start ${needed - live} more.`
  }
  const lines = describeResharding(observation, count).split(/\n */)
  const isFragile = !isSingle && live < 3 * count
  return [
    ...lines.map((line) => `${line.charAt(0).toUpperCase()}${line.slice(1)}.`),
    ...(count === shards.length ? [] : ['Servers change shards as needed, and get new ids there.']),
    ...(isFragile
      ? [
          `A shard with two servers stops when one of them fails; ${3 * count} servers would give each three.`,
        ]
      : []),
    'Reads and writes continue. The migration keeps running if you close this page, and can be stopped.',
  ]
}

function stopping(observation: Observation): Effects {
  if (migrationProgress(observation) === null) return 'No migration is in progress.'
  return [
    'The batch in flight completes; then the migration stops.',
    'Keys that have moved stay where they are, and all can be used. Shards may be unequal.',
    'Reshard again to resume or reverse the migration.',
  ]
}

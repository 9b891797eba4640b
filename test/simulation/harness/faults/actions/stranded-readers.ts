/**
 * Cuts a leader off from its quorum. The learners and a minority of the voters may stay with it. The
 * proxy and the library keep reaching that side, and often only that side. Otherwise their links to
 * the quorum may be slow.
 */

import { quorumSize } from '../../../../../src/protocol/cluster/status.ts'
import { voterIds } from '../../../../../src/server/raft/config.ts'
import { READER_HOSTS } from '../../clients/readers.ts'
import type { FaultAction } from '../context.ts'
import { bothWays, cut, oneWay } from './network.ts'

export const strandReaders: FaultAction = (context) => {
  const { world, network, servers, balancers } = context
  const leaders = servers.filter(({ replica }) => replica?.raft.role === 'leader')
  const leader = leaders.length > 0 ? world.pick(leaders) : null
  if (!leader?.replica) return false
  const voters = voterIds(leader.replica.raft.config)
  const others = servers.filter((server) => server !== leader && server.group === leader.group)
  const isVoter = ({ id }: { readonly id: string | null }) => voters.includes(id ?? '')
  const minorityCount = world.chance(0.7) ? Math.max(0, quorumSize(voters.length) - 2) : 0
  const minority = world.shuffle(others.filter(isVoter)).slice(0, minorityCount)
  const side = [leader, ...minority, ...others.filter((server) => !isVoter(server))]
  const stranded = side.map(({ host }) => host.name)
  const areReadersStranded = world.chance(0.7)
  if (areReadersStranded) stranded.push(...READER_HOSTS)
  const rest = [...servers.filter((server) => !side.includes(server)), ...balancers]
  const lastsMs = world.between(1_000, 3_000)
  cut(context, bothWays(rest, stranded), lastsMs)
  const slowLinks = oneWay(READER_HOSTS, rest)
  if (!areReadersStranded && world.chance(0.5)) {
    for (const link of slowLinks) network.slowLinks.set(link, world.between(5, 80))
  }
  // The quorum elects a successor at once, long before the old leader steps down.
  for (const stream of [...network.streams]) {
    const isFromLeader = stream.peer?.host === leader.host
    if (isFromLeader && rest.some(({ host }) => host === stream.host)) {
      stream.closeWith(new Error('read ECONNRESET'))
    }
  }
  context.endAfter(lastsMs, () => {
    for (const link of slowLinks) network.slowLinks.delete(link)
  })
  return true
}

/** The part of the status screen that says how many machines may fail, with a line for each. Pure. */

import { compareNumbered, counted } from '../protocol/words.ts'
import { secondsText } from './format.ts'
import { clientAddressText, isMember, type MemberOverview, votesOf } from './observed-shard.ts'
import type { Overview } from './overview.ts'
import { describeMayFail } from './roles.ts'
import { type ScreenOptions, wrapped } from './screen-text.ts'
import { TITLE_COLUMNS, topicLines } from './topic-lines.ts'

/** A shard, or a whole unsharded cluster. */
type Group = Pick<Overview, 'leader' | 'mayFail' | 'votersAlive' | 'members'>

/** Only a token cluster is known to have a machine for each server. */
function nounOf({ hasToken }: Overview): 'machine' | 'server' {
  return hasToken ? 'machine' : 'server'
}

export function clusterName(overview: Overview): string {
  const { cluster, members, shards = [] } = overview
  if (cluster === null) return 'cluster (none yet)'
  const count = members.filter(isMember).length
  const size = count > 0 ? ` of ${counted(count, nounOf(overview))}` : ''
  return `cluster${size}${shards.length > 1 ? ` in ${shards.length} shards` : ''}`
}

export function memberLines(overview: Overview, look: ScreenOptions): string[] {
  const { shards = [] } = overview
  if (shards.length < 2) return groupLines(`${nounOf(overview)}s`, overview, overview, look)
  return shards.flatMap((shard) => {
    const members = overview.members.filter((member) => member.shard === shard.shard)
    return groupLines(`shard ${shard.shard}`, { ...shard, members }, overview, look)
  })
}

function groupLines(
  title: string,
  group: Group,
  overview: Overview,
  look: ScreenOptions,
): string[] {
  const members = group.members.filter((member) => isMember(member) || member.alive)
  if (members.length === 0) return []
  const { voters, majority } = votesOf(members)
  const rule = voters === 1 ? 'there is no failover' : `a majority is ${majority}`
  // Scripts wait for the words in parentheses.
  const notes =
    voters === 0 ? [] : [[`${rule} (voters: ${voters}, responding: ${group.votersAlive})`]]
  const value = describeMayFail(group, members, nounOf(overview))
  const rows = members
    .map((member) => ({ member, address: clientAddressText(member) }))
    .sort((a, b) => compareNumbered(a.address, b.address))
  const width = Math.max(...rows.map(({ address }) => address.length))
  const lines = rows.flatMap(({ member, address }) => {
    const text = `${address.padEnd(width)}  ${member.id}  ${stateOf(member, group, overview)}`
    return wrapped(text, look.columns - TITLE_COLUMNS).map((line) =>
      member.alive === false ? look.paint('red', line) : line,
    )
  })
  return [
    ...topicLines({ title, value, notes }, look),
    ...lines.map((line) => ' '.repeat(TITLE_COLUMNS) + line),
  ]
}

function stateOf(member: MemberOverview, { leader }: Group, overview: Overview): string {
  const { id, alive, voter, cluster, conditions } = member
  if (alive === false) return 'does not answer'
  if (cluster === null || !isMember(member)) return 'has not joined'
  const running = runningText(member, overview)
  if (id === leader) return `${running}, leader`
  if (voter) return running
  const isCopying = conditions?.some(({ code }) => code === 'catchingUp')
  return `${running}, ${isCopying ? 'copying the data' : 'standby'}`
}

function runningText({ uptimeS, alive }: MemberOverview, { problems }: Overview): string {
  if (uptimeS !== null) return `up ${secondsText(uptimeS)}`
  if (problems.some(({ kind }) => kind === 'figures')) return 'sent no statistics'
  return alive ? 'up' : 'state unknown'
}

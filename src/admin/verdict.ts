/**
 * Says in one sentence what is wrong and whether reads and writes go on; then whether another server
 * may fail, and what to do. Pure.
 *
 * The problems and their words are those of `store status`. Added are limits that are near, and what
 * only servers' records tell. It promises nothing of a server that did not answer just now.
 */
import { addressText } from '../io/io.ts'
import type { Verdict } from '../page/snapshot.ts'
import type { Recent } from '../protocol/cluster/recent.ts'
import { countText } from './format.ts'
import { connectionsOf, isDiskFull, isMemoryFull, mayBeStuck, memoryOf } from './gauges.ts'
import type { Observation } from './observation.ts'
import {
  conditionIn,
  isMember,
  LAG_SHOWN,
  type MemberOverview,
  type Overview,
  overviewOf,
  type Problem,
  type ShardOverview,
  shardsOf,
} from './overview.ts'

type Seen = Pick<Recent, 'refusals' | 'silentBalancers'>

interface Finding {
  /** Without figures that change, as a screen reader says it at each change. */
  readonly what: string
  readonly advice: string | null
  /** For what `store status` has no line about. */
  readonly detail?: string
  /** Absent: reads and writes go on. */
  readonly effect?: string
}

/** Something that keeps requests from being served. */
interface Outage extends Finding {
  readonly effect: string
  /** From 0, the worst. */
  readonly rank: number
}

const MORE_MEMORY = 'Delete keys, raise --memory-limit, or add a shard.'
const MORE_DISK = 'Free space on the disk, or delete keys.'
const CONDITIONS = [
  ['out of disk space', 'is out of disk space', `${MORE_DISK} Until then it may refuse reads.`],
  ['slow disk', 'has a slow disk', 'Look at what else uses its disk.'],
  ['log damaged', 'has a damaged log', 'It mends itself from the others: stop none of them.'],
  ['disk rots', 'has a disk that rots', 'Replace its disk.'],
  ['shall leave', 'shall leave', null],
  ['has data of cluster', 'has the data of another cluster', 'Its log says what to do.'],
] as const
const RECOVERED: Outage = {
  what: 'A recovered shard does not know its keys yet',
  effect: 'reads and writes of those fail',
  advice: 'It has to hear from the leaders of all other shards.',
  rank: 1,
}
const DECLINED: Finding = {
  what: 'A shard declines the keys that move to it',
  advice: 'See whether it lacks memory or disk space, or stop the move.',
}
const NO_PLACE: Finding = {
  what: 'Not every server takes new connections',
  effect: 'those that are open go on',
  advice: 'Find the clients that hold so many, or raise --max-connections.',
}

export function verdictOf(observation: Observation, records: readonly Seen[]): Verdict {
  const overview = overviewOf(observation)
  const shards = shardsOf(observation).map((shard) => standingOf(shard, overview, observation))
  const moving = movingIn(observation) ?? ''
  const refusals = new Set(records.flatMap((record) => record.refusals))
  const outages = [
    ...shards.flatMap((shard) => outageOf(shard, overview) ?? []),
    ...lacks(refusals, shards, overview),
    ...(moving.includes('was recovered') ? [RECOVERED] : []),
  ]
  const [outage] = outages.sort((a, b) => a.rank - b.rank)
  const findings = findingsOf(overview, observation, records)
  if (moving.includes('has declined')) findings.push({ ...DECLINED, detail: moving })
  if (refusals.size > 0) findings.push({ what: 'Some requests have just failed', advice: null })
  const worst = outage ?? findings[0]
  // A load balancer has no login. That is nothing wrong with the cluster, and the page asks for one.
  const problems = overview.problems.filter(({ text }) => !isAboutLogin(text))
  const leaderless = shards
    .filter(({ leader, ranges }) => leader === null && ranges.length > 0)
    .map(({ shard }) => shard)
  return {
    tone: outage ? 'down' : worst ? 'warn' : 'well',
    sentence:
      leaderless.length > 1
        ? `Shards ${listed(leaderless)} have no leader: reads and writes of their keys fail.`
        : outage
          ? `${outage.what}: ${outage.effect}.`
          : goingOn(worst, observation),
    margin: marginOf(shards, observation),
    advice: worst?.advice ?? null,
    details: [
      ...problems.map(({ text }) => text),
      ...findings.flatMap(({ detail }) => detail ?? []),
      ...overview.differences.map(({ text }) => text),
    ],
  }
}

/** Whether servers gave no figures because the one who asked has no login. */
export function wantsLogin({ silences }: Observation): boolean {
  return [...silences.values()].some(isAboutLogin)
}

/** How far the keys are from where they shall be; null if none move. */
export function movingIn({ told }: Observation): string | null {
  return [...told.values()].find(({ moving }) => moving)?.moving ?? null
}

/**
 * Not known without a login, as load balancers hear followers only once a second; nor of a silent
 * server that a new leader has never heard, and whose log it takes for empty.
 */
export function lagOf(
  { id, lag, lastIndex }: MemberOverview,
  observation: Observation,
): number | null {
  const isUnheard = lastIndex === 0 && !observation.answering.has(id)
  return isUnheard || wantsLogin(observation) ? null : lag
}

function isAboutLogin(text: string): boolean {
  return text.includes('wants a login')
}

/** A shard, by who answered just now: others take a server for alive until 3 s after its death. */
function standingOf(shard: ShardOverview, overview: Overview, { answering }: Observation) {
  const voters = overview.members.filter(({ id, voter }) => voter && shard.members.includes(id))
  const missing = voters.filter(({ id }) => !answering.has(id))
  const majority = Math.floor(voters.length / 2) + 1
  return { ...shard, voters, missing, spare: voters.length - missing.length - majority }
}

type Standing = ReturnType<typeof standingOf>

function outageOf(standing: Standing, { cluster, shards, isSingle }: Overview): Outage | null {
  const { shard, leader, voters, missing, spare, ranges } = standing
  if (ranges.length === 0) return null // it is being founded, or ends
  const [where, keys] = shards ? [` of shard ${shard}`, ' of its keys'] : ['', '']
  const fail = { rank: 0, effect: `reads and writes${keys} fail` }
  if (cluster === null) {
    return {
      ...fail,
      what: 'There is no cluster yet',
      advice: 'Start its servers with store addsrv.',
    }
  }
  const unsure = { rank: 2, effect: `reads and writes${keys} may fail` }
  if (voters.length === 0) {
    const advice = 'If servers run, look at the page of one of them; if not, start them.'
    return { ...unsure, what: `No voter${where} is known here`, advice }
  }
  if (spare < 0) {
    const count = voters.length - missing.length
    const what =
      voters.length === 1
        ? `The only voter${where} does not answer`
        : `${count === 0 ? 'None' : `Only ${count}`} of ${voters.length} voters${where} ${count > 1 ? 'answer' : 'answers'}`
    const some = -spare < missing.length ? `at least ${-spare} of ` : ''
    return { ...(leader === null ? fail : unsure), what, advice: startAgain(missing, some) }
  }
  const live = voters.filter((voter) => !missing.includes(voter))
  const noDisk = { what: `Too few servers${where} have disk space`, advice: MORE_DISK }
  // A new leader serves no read before a majority has stored its first entry.
  if (live.filter(mayBeStuck).length > spare) {
    const effect = `writes${keys} are refused, and reads may fail`
    return { ...noDisk, ...(leader === null ? fail : { rank: 1, effect }) }
  }
  const advice = 'An election takes a moment. If it lasts, check the network between the servers.'
  if (leader === null) return { ...fail, what: `No server${where} leads`, advice }
  if (missing.some(({ id }) => id === leader)) {
    return { ...unsure, what: `The leader${where} does not answer`, advice }
  }
  const refused = { rank: 1, effect: `reads go on, writes${keys} are refused` }
  if (voters.length === 1 && !isSingle) {
    const what = `There is only one voter${where}`
    return { ...refused, what, advice: 'Start another server, with an empty data directory.' }
  }
  return live.filter(isDiskFull).length > spare ? { ...refused, ...noDisk } : null
}

/** The sentence where no outage is known. */
function goingOn(worst: Finding | undefined, observation: Observation): string {
  const { what, effect = 'reads and writes go on' } = worst ?? {}
  // Memory may be full, for example, which a load balancer can't see.
  if (wantsLogin(observation))
    return `${what ?? 'All servers answer'}; log in to see whether all requests are served.`
  const well = movingIn(observation) === null ? 'All is well' : 'All is well, and keys move'
  return `${what ?? well}; ${effect}.`
}

function lacks(
  refusals: ReadonlySet<string>,
  shards: readonly Standing[],
  { members }: Overview,
): Outage[] {
  const leaders = members.filter(({ id }) => shards.some(({ leader }) => leader === id))
  const refused = { rank: 1, effect: 'reads go on, writes that need room are refused' }
  const memory = { ...refused, what: 'Memory is full', advice: MORE_MEMORY }
  if (refusals.has('memory')) return [memory]
  // What a full follower refuses are its own clients' reads.
  const isOfFollowers = members.some(isDiskFull) && !leaders.some(isDiskFull)
  if (refusals.has('disk') && !isOfFollowers) {
    return [{ ...refused, what: 'A disk is full', advice: MORE_DISK }]
  }
  const effect = 'reads go on, writes that need room may be refused'
  return leaders.some(isMemoryFull) ? [{ ...memory, rank: 3, effect }] : []
}

/** What is wrong while requests are served, the worst first. */
function findingsOf(
  overview: Overview,
  observation: Observation,
  records: readonly Seen[],
): Finding[] {
  const members = overview.members.filter(isMember)
  const silent = members.filter(({ id }) => !observation.answering.has(id))
  const what = silent.length === 1 ? `Server ${silent[0]?.id} does` : `${silent.length} servers do`
  const balancers = new Set(records.flatMap((record) => record.silentBalancers))
  return [
    ...(silent.length > 0 ? [{ what: `${what} not answer`, advice: startAgain(silent) }] : []),
    ...overview.problems.flatMap((problem) => findingOf(problem) ?? []),
    ...members.flatMap((member) =>
      silent.includes(member) ? [] : nearLimits(member, observation),
    ),
    ...[...balancers].map((address) => ({
      what: 'A load balancer does not answer',
      advice: 'Start it again: new servers join through it, and clients ask it who leads.',
      detail: `load balancer ${address} does not answer servers`,
    })),
  ]
}

function findingOf({ kind, server, text, shard }: Problem): Finding | null {
  if (text.endsWith('the same --cluster-key')) {
    return { what: 'Not all have the same cluster key', advice: 'Give all the same --cluster-key.' }
  }
  // Were it a shard with keys, there would be an outage.
  if (server === null && shard !== undefined && kind !== 'figures') {
    return { what: `Shard ${shard} has no keys, and is not ready for any`, advice: null }
  }
  if (kind === 'disk') return { what: `Server ${server} is low on disk space`, advice: MORE_DISK }
  if (kind === 'figures' && text.endsWith('Too many open connections')) return NO_PLACE
  if (kind === 'figures' && !isAboutLogin(text))
    return { what: 'Not every server gives its figures', advice: null }
  if (server === null) {
    return kind === 'figures'
      ? null
      : { what: 'Something needs a look', advice: 'The lines below say what.' }
  }
  if (kind === 'balancer') {
    return { what: `A load balancer does not hear server ${server}`, advice: 'Check its --lb.' }
  }
  if (kind !== 'condition') return null
  const known = CONDITIONS.find(([words]) => text.includes(words))
  const [, how = 'is not well', advice = null] = known ?? []
  return { what: `Server ${server} ${how}`, advice }
}

function nearLimits(member: MemberOverview, observation: Observation): Finding[] {
  const { id, voter } = member
  const lag = lagOf(member, observation)
  const findings: Finding[] = []
  const add = (how: string, figure: string, advice: string) => {
    findings.push({ what: `Server ${id} ${how}`, detail: `server ${id} ${how}: ${figure}`, advice })
  }
  const memory = memoryOf(member)
  if (memory?.isNear) add('is near its memory limit', memory.text, MORE_MEMORY)
  const connections = connectionsOf(member, observation.samples.get(id))
  if (connections?.isNear) {
    add('is near its limit of connections', connections.text, 'Raise its --max-connections.')
  }
  if (voter && lag !== null && lag >= LAG_SHOWN) {
    add(
      'is far behind',
      `${countText(lag)} entries`,
      'If it comes no closer, check its disk and network.',
    )
  }
  return findings
}

function marginOf(all: readonly Standing[], observation: Observation): string {
  const shards = all.filter(({ ranges }) => ranges.length > 0)
  if (shards.some(({ spare }) => spare < 0))
    return 'Too many servers are missing already: stop none.'
  const tight = shards.filter(({ spare, leader }) => spare <= 0 || leader === null)
  if (tight.length > 0 || shards.length === 0) {
    const other = tight.some(({ missing }) => missing.length > 0) ? 'other ' : ''
    const names = listed(tight.map(({ shard }) => shard))
    const where =
      tight.length === shards.length ? '' : ` of ${tight.length > 1 ? 'shards' : 'shard'} ${names}`
    return `No ${other}server${where} may fail now.`
  }
  const spare = Math.min(...shards.map((shard) => shard.spare))
  const servers = `${spare === 1 ? 'server' : 'servers'}${all.length > 1 ? ' of each shard' : ''}`
  const count = spare === 1 ? 'one' : spare
  // A voter that answers may still be unable to stand in: it is behind, damaged, or out of space.
  const isUnwell = (voter: MemberOverview) =>
    conditionIn(voter) !== '' || isDiskFull(voter) || (lagOf(voter, observation) ?? 0) >= LAG_SHOWN
  if (
    shards.some(({ voters, missing }) =>
      voters.some((one) => !missing.includes(one) && isUnwell(one)),
    )
  ) {
    return 'Stop no server now: not every voter is fit to stand in.'
  }
  const more = shards.some(({ missing }) => missing.length > 0) ? ' more' : ''
  return `The cluster can lose ${count}${more} ${servers} and go on.`
}

function startAgain(servers: readonly MemberOverview[], some = ''): string {
  const names = servers.map(
    ({ id, cip, cport }) => `${id} at ${addressText({ host: cip, port: cport })}`,
  )
  const running = servers.length === 1 ? 'it runs' : 'they run'
  return `Start ${some}${listed(names)} again; if ${running}, check the network.`
}

function listed(names: readonly (string | number)[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}

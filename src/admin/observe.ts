/**
 * Queries every load balancer, and then all members in parallel for `stats` and `status`.
 * Members reported as dead are queried too; a member that takes over a second is omitted.
 */

import { ask } from '../client/balancer-client.ts'
import { LoginError } from '../client/login.ts'
import { type Address, type Io, sleep, TlsError } from '../io/io.ts'
import type { ClusterStatus, MemberStatus } from '../protocol/cluster/status.ts'
import { NO_USERS } from '../protocol/cluster/tunnel.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { parseStats, type StatLines } from '../protocol/memcached/stat-lines.ts'
import type { ClusterAccess } from './cluster.ts'
import { ioForMembers } from './cluster.ts'
import { contactWith } from './contact.ts'
import { fetchStatus } from './fetch-status.ts'
import type { BalancerAnswer, Observation, QueryFailure, Sample } from './observation.ts'
import { isMember } from './observed-shard.ts'

const TIMEOUT_MS = 1_000
const TIMED_OUT = `did not answer within ${TIMEOUT_MS} ms`
/** The interval between two samples. A shorter interval would make the rates too noisy. */
const SAMPLE_MS = 500

type Samples = ReadonlyMap<string, Sample>

/**
 * @param before The previous samples, for rates. Without them a second sample is taken.
 * @throws Error if no process in `cluster.asked` replies.
 */
export async function observe(cluster: ClusterAccess, before?: Samples): Promise<Observation> {
  const { status, balancers } = await askAll(cluster)
  const servers = ioForMembers(cluster, status)
  const replies: Replies = {
    answering: new Set(),
    told: new Map(),
    samples: new Map(),
    silences: new Map(),
  }
  const isAsked = (member: MemberStatus) => member.alive !== false || isMember(member)
  await askServers(servers, status.members.filter(isAsked), replies)
  await askServers(servers, unknownTo(status, replies), replies)
  const [settings] = await Promise.all([
    askSettings(servers, status, replies),
    excuseSlowServers(servers, status, replies),
  ])
  if (before) return { status, balancers, settings, ...replies, before }
  const first = new Map(replies.samples)
  await sleep(cluster.io.timers, SAMPLE_MS)
  const again = status.members.filter(({ id }) => first.has(id))
  await Promise.all(
    again.map(async (member) => {
      const sample = await askStats(servers, member).catch(() => null)
      // Another process may have taken the address in the meantime.
      const isSame = sample?.stats.get('pid') === first.get(member.id)?.stats.get('pid')
      if (sample && isSame) replies.samples.set(member.id, sample)
    }),
  )
  return { status, balancers, settings, ...replies, before: first }
}

/** The part of an `Observation` that is filled in as servers reply. */
interface Replies {
  readonly answering: Set<string>
  readonly told: Map<string, ClusterStatus>
  readonly samples: Map<string, Sample>
  readonly silences: Map<string, QueryFailure>
}

/** Members that only servers list: a restarted load balancer knows only those that register. */
function unknownTo({ members }: ClusterStatus, { told }: Replies): MemberStatus[] {
  const known = new Set(members.map(({ id }) => id))
  const named = [...told.values()].flatMap((status) => status.members)
  return named.filter(({ id }) => !known.has(id) && known.add(id))
}

async function askAll({ asked, whom, io }: ClusterAccess) {
  if (whom === 'server') return { status: await fetchStatus(io, asked, whom), balancers: [] }
  const timeoutMs = asked.length > 1 ? TIMEOUT_MS : undefined
  const answers = await Promise.all(asked.map((balancer) => askBalancer(io, balancer, timeoutMs)))
  const status = answers.find((answer) => answer.status !== null)?.status
  if (status) return { status, balancers: answers }
  throw new Error(answers.map(({ failure }) => failure).join('; '))
}

async function askBalancer(
  io: Io,
  { host, port }: Address,
  timeoutMs?: number,
): Promise<BalancerAnswer> {
  try {
    const status = await fetchStatus(io, [{ host, port }], 'load balancer', timeoutMs)
    return { host, port, failure: null, status }
  } catch (error) {
    return { host, port, failure: explain(error), status: null }
  }
}

async function askServers(
  servers: Io,
  members: readonly MemberStatus[],
  { answering, told, samples, silences }: Replies,
): Promise<void> {
  const askOne = async (member: MemberStatus): Promise<void> => {
    const { id } = member
    try {
      const sample = await askStats(servers, member)
      const status = await fetchStatus(servers, [addressOf(member)], 'server', TIMEOUT_MS)
      if (status.server === undefined) throw new Error('its version is too old')
      if (status.server !== id) throw new Error('another server answers at its address')
      answering.add(id)
      told.set(id, status)
      samples.set(id, sample)
    } catch (error) {
      const silence = silenceOf(error)
      // A rejection does not identify its sender, so it cannot overrule a report of a dead member.
      if (silence.code !== 'serverUnreachable' && member.alive !== false) answering.add(id)
      silences.set(id, silence)
    }
  }
  await Promise.all(members.map(askOne))
}

/**
 * On a busy machine, healthy servers miss the timeout. The other members know better, and are asked
 * anew, because their earlier answers would also vouch for a server that has just died.
 */
async function excuseSlowServers(
  servers: Io,
  status: ClusterStatus,
  { answering, told, silences }: Replies,
): Promise<void> {
  const late = status.members.filter(
    ({ id, alive }) => alive !== false && silences.get(id)?.text === TIMED_OUT,
  )
  if (late.length === 0) return
  const witnesses = status.members.filter(({ id }) => told.has(id) || id === status.server)
  const answers = await Promise.all(
    witnesses.map((member) => {
      // The queried server gets as long as it got for its first answer.
      const timeoutMs = member.id === status.server ? undefined : TIMEOUT_MS
      return fetchStatus(servers, [addressOf(member)], 'server', timeoutMs).catch(() => [])
    }),
  )
  for (const { id } of late) {
    const contact = contactWith(id, answers.flat(), TIMEOUT_MS)
    if (contact === 'heard') answering.add(id)
    if (contact !== 'lost') silences.set(id, { code: 'serverSlow', text: TIMED_OUT })
  }
}

/** The text is the error's cause, without the server's name and the advice on mistyped addresses. */
function silenceOf(error: unknown): QueryFailure {
  const cause = error instanceof Error ? (error.cause ?? error) : error
  const text = explain(cause)
  if (cause instanceof TlsError) return { code: 'statsUnavailable', text }
  if (!(cause instanceof LoginError)) return { code: 'serverUnreachable', text }
  const kind = errorReplyOf(cause.reply)?.kind
  if (cause.reply === NO_USERS) return { code: 'statsUnavailable', text, hasNoUsers: true }
  if (kind === 'unauthenticated') return { code: 'loginRequired', text }
  return { code: kind === 'connectionsFull' ? 'connectionsFull' : 'statsUnavailable', text }
}

async function askSettings(
  io: Io,
  status: ClusterStatus,
  { samples }: Replies,
): Promise<Observation['settings']> {
  const answered = status.members.filter((each) => isMember(each) && samples.has(each.id))
  // A follower may have old lists.
  const member =
    answered.find(({ id }) => id === status.leader) ?? answered.find(({ voter }) => voter)
  if (!member) return undefined
  return (await askStats(io, member, 'stats settings').catch(() => null))?.stats
}

async function askStats(io: Io, member: MemberStatus, request = 'stats'): Promise<Sample> {
  const lines = await ask(io, addressOf(member), request, 'server', TIMEOUT_MS)
  return { atMs: io.clock.monotonicMs(), stats: readStats(lines) }
}

export function readStats(lines: readonly string[]): StatLines {
  const stats = parseStats(lines)
  if (stats.size === 0) throw new Error('its reply has no statistics')
  return stats
}

function addressOf({ cip, cport }: MemberStatus): Address {
  return { host: cip, port: cport }
}

function explain(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/**
 * Asks a cluster for its state: every load balancer, and then all members at once for `stats` and
 * `status`.
 *
 * Members that load balancers take for dead are asked too. One that does not answer within a second
 * is left out. Only if nobody answers `status` is there nothing to show.
 */

import { ask } from '../client/balancer-client.ts'
import { LoginError } from '../client/login.ts'
import { type Address, type Io, sleep, TlsError } from '../io/io.ts'
import type { ClusterStatus, MemberStatus } from '../protocol/cluster/status.ts'
import type { Cluster } from './cluster.ts'
import { fetchStatus } from './fetch-status.ts'
import { isStatusOf } from './legacy-status.ts'
import type { BalancerAnswer, Observation, Sample, Silence } from './observation.ts'
import { isMember } from './observed-shard.ts'

const PATIENCE_MS = 1_000
/** The time between two samples. Over a shorter one the rates would mean little. */
const SAMPLE_MS = 500

type Samples = ReadonlyMap<string, Sample>

/**
 * @param before The last samples, to compute rates from. Without them a second sample is taken.
 * @throws Error if nobody that was to be asked answers.
 */
export async function observe(cluster: Cluster, before?: Samples): Promise<Observation> {
  const { status, balancers } = await askAll(cluster)
  const heard: Heard = {
    answering: new Set(),
    told: new Map(),
    samples: new Map(),
    silences: new Map(),
  }
  const isAsked = (member: MemberStatus) => member.alive !== false || isMember(member)
  await askServers(cluster, status.members.filter(isAsked), heard)
  await askServers(cluster, unknownTo(status, heard), heard)
  if (before) return { status, balancers, ...heard, before }
  const first = new Map(heard.samples)
  await sleep(cluster.io.timers, SAMPLE_MS)
  const again = status.members.filter(({ id }) => first.has(id))
  await Promise.all(
    again.map(async (member) => {
      const sample = await askStats(cluster.servers, member).catch(() => null)
      // Another process may have taken the address in the meantime.
      const isSame = sample?.stats.get('pid') === first.get(member.id)?.stats.get('pid')
      if (sample && isSame) heard.samples.set(member.id, sample)
    }),
  )
  return { status, balancers, ...heard, before: first }
}

/**
 * What servers answered, by their ids: which ones did, their `status`, their `stats`, and why
 * others did not.
 */
interface Heard {
  readonly answering: Set<string>
  readonly told: Map<string, ClusterStatus>
  readonly samples: Map<string, Sample>
  readonly silences: Map<string, Silence>
}

/**
 * Members that only servers name. A load balancer that was restarted knows only those that register
 * with it.
 */
function unknownTo({ members }: ClusterStatus, { told }: Heard): MemberStatus[] {
  const known = new Set(members.map(({ id }) => id))
  const named = [...told.values()].flatMap((status) => status.members)
  return named.filter(({ id }) => !known.has(id) && known.add(id))
}

async function askAll({ asked, whom, io }: Cluster) {
  if (whom === 'server') return { status: await fetchStatus(io, asked, whom), balancers: [] }
  const patienceMs = asked.length > 1 ? PATIENCE_MS : undefined
  const answers = await Promise.all(asked.map((balancer) => askBalancer(io, balancer, patienceMs)))
  const status = answers.find((answer) => answer.status !== null)?.status
  if (status) return { status, balancers: answers }
  throw new Error(answers.map(({ failure }) => failure).join('; '))
}

async function askBalancer(
  io: Io,
  { host, port }: Address,
  patienceMs?: number,
): Promise<BalancerAnswer> {
  try {
    const status = await fetchStatus(io, [{ host, port }], 'load balancer', patienceMs)
    return { host, port, failure: null, status }
  } catch (error) {
    return { host, port, failure: explain(error), status: null }
  }
}

async function askServers(
  { servers }: Cluster,
  members: readonly MemberStatus[],
  { answering, told, samples, silences }: Heard,
): Promise<void> {
  const askOne = async (member: MemberStatus): Promise<void> => {
    const { id } = member
    try {
      const sample = await askStats(servers, member)
      const status = await fetchStatus(servers, [addressOf(member)], 'server', PATIENCE_MS)
      if (!isStatusOf(member, status)) throw new Error('another server answers at its address')
      answering.add(id)
      told.set(id, status)
      samples.set(id, sample)
    } catch (error) {
      const silence = silenceOf(error)
      // A refusal does not say who sent it, so it cannot overrule a report that the member is dead.
      if (silence.code !== 'serverUnreachable' && member.alive !== false) answering.add(id)
      silences.set(id, silence)
    }
  }
  await Promise.all(members.map(askOne))
}

/** The text is the error's cause, without the server's name and the advice on mistyped addresses. */
function silenceOf(error: unknown): Silence {
  const cause = error instanceof Error ? (error.cause ?? error) : error
  const text = explain(cause)
  if (cause instanceof TlsError) return { code: 'statsUnavailable', text }
  if (!(cause instanceof LoginError)) return { code: 'serverUnreachable', text }
  if (cause.reply === 'CLIENT_ERROR unauthenticated') return { code: 'loginRequired', text }
  const isFull = cause.reply === 'ERROR Too many open connections'
  return { code: isFull ? 'connectionsFull' : 'statsUnavailable', text }
}

async function askStats(io: Io, member: MemberStatus): Promise<Sample> {
  const lines = await ask(io, addressOf(member), 'stats', 'server', PATIENCE_MS)
  return { atMs: io.clock.monotonicMs(), stats: readStats(lines) }
}

export function readStats(lines: readonly string[]): ReadonlyMap<string, string> {
  const stats = new Map<string, string>()
  for (const line of lines) {
    const [, name, value] = /^STAT (\S+) (.*)$/.exec(line) ?? []
    if (name !== undefined && value !== undefined) stats.set(name, value)
  }
  if (stats.size === 0) throw new Error('it tells nothing')
  return stats
}

function addressOf({ cip, cport }: MemberStatus): Address {
  return { host: cip, port: cport }
}

function explain(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/**
 * Asks a cluster for its state: every load balancer, and then all members at once for `stats` and
 * `status`.
 *
 * Members that load balancers take for dead are asked too. One that does not answer within a second
 * is left out. Only if nobody answers `status` is there nothing to show.
 */
import { ask } from '../client/balancer-client.ts'
import { LoginError } from '../client/login.ts'
import { type Address, addressText, type Io, sleep, TlsError } from '../io/io.ts'
import type { ClusterStatus, MemberStatus } from '../protocol/cluster/status.ts'
import type { Cluster } from './cluster.ts'
import { fetchStatus } from './fetch-status.ts'
import type { BalancerAnswer, Observation, Sample } from './observation.ts'
import { isMember } from './overview.ts'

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
  const told = status.members.filter(({ id }) => first.has(id))
  await askServers(cluster, told, heard, false)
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
  readonly silences: Map<string, string>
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

/** @param isStatusWanted Whether to ask for `status` too, not only for `stats`. */
async function askServers(
  { servers }: Cluster,
  members: readonly MemberStatus[],
  { answering, told, samples, silences }: Heard,
  isStatusWanted = true,
): Promise<void> {
  const askOne = async (member: MemberStatus) => {
    const { id } = member
    const address = addressOf(member)
    try {
      const stats = await askStats(servers, address)
      samples.set(id, { atMs: servers.clock.monotonicMs(), stats })
      answering.add(id)
      if (!isStatusWanted) return
      const status = await fetchStatus(servers, [address], 'server', PATIENCE_MS)
      if (isToldBy(member, status)) return void told.set(id, status)
      samples.delete(id)
      answering.delete(id)
      silences.set(id, 'another server answers at its address')
    } catch (error) {
      if (error instanceof LoginError || error instanceof TlsError) answering.add(id)
      silences.set(id, whyOf(error, address))
    }
  }
  await Promise.all(members.map(askOne))
}

/**
 * A server tells its own term and nobody else's. One that was started without data may have the address
 * of a member that is gone.
 */
function isToldBy(expected: MemberStatus, { cluster, members }: ClusterStatus): boolean {
  if (cluster === null) return expected.cluster === null
  return members.every((member) => (member.id === expected.id) === (member.term !== null))
}

/**
 * The reason without the server's name, which is shown beside it, and without advice on mistyped
 * addresses.
 */
function whyOf(error: unknown, address: Address): string {
  const why = explain(error)
  const name = `server ${addressText(address)} `
  return (why.startsWith(name) ? why.slice(name.length) : why).replace(/: is (it|that) .*$/, '')
}

async function askStats(io: Io, address: Address): Promise<ReadonlyMap<string, string>> {
  return readStats(await ask(io, address, 'stats', 'server', PATIENCE_MS))
}

function readStats(lines: readonly string[]): ReadonlyMap<string, string> {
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

/**
 * Tests whether a machine could be a member of a token cluster. It changes nothing on either side.
 *
 * It tests TCP and UDP in both directions with every running member. It also compares the version, the
 * users and the memory limit, because the leader's limit applies to all members.
 */
import type { ClusterKeys } from '../../../auth/cluster-keys.ts'
import { PeerTransport } from '../../../auth/peer-transport.ts'
import type { Users } from '../../../auth/users.ts'
import { FULL_LOOKUP_MS, findIps } from '../../../io/find-ips.ts'
import {
  type Address,
  addressText,
  type DatagramSocket,
  type Io,
  type Stream,
  type StreamHandler,
  sleep,
  TlsError,
} from '../../../io/io.ts'
import type { Logger } from '../../../io/logger.ts'
import { MIB } from '../../../protocol/bytes.ts'
import { originOf } from '../../../protocol/cluster/cluster-id.ts'
import { hasShape, parseObject } from '../../../protocol/cluster/shape.ts'
import { peerAddressOf, type Token } from '../../../protocol/cluster/token.ts'
import {
  CHECK_MS,
  MEMBER_FACTS,
  type MemberFacts,
  PEER_PING,
  PEER_PONG,
  PING_MS,
  TUNNEL,
} from '../../../protocol/cluster/tunnel.ts'
import {
  OLDEST_PEER_PROTOCOL,
  OLDEST_PEER_RELEASE,
  PROTOCOL,
  UPGRADE_ADVICE,
} from '../../../protocol/cluster/versions.ts'
import { SettingError } from '../../setting-error.ts'
import { leaderInSeek } from './token-link.ts'

const FACTS_BYTES_MAX = 1024 * 1024
const POLL_MS = 10
/** A member may need this many checks to resolve the joiner's name. */
const NAME_ATTEMPTS = 4
/** The pause before a check is repeated, because a member may be restarting. */
const REPEAT_MS = 1_000
const SILENT: Logger = { info: () => {}, warn: () => {}, error: () => {} }

export interface Joiner {
  readonly io: Io
  readonly token: Pick<Token, 'cluster' | 'members'>
  readonly keys: ClusterKeys
  /** Its peer port, which must be free, and the host that it advertises. */
  readonly peer: Address
  readonly sip: string
  readonly memoryBytes: number
  /** Where the operator sets `-m`. */
  readonly memorySource: string
  readonly users: Users | undefined
  readonly protocol?: number | undefined
  /** The cluster ID of a member that returns with its data. It needs no leader, because its vote may be missing. */
  readonly returnsTo?: string | undefined
  /** How often a test that misses an answer is made. Once is enough for a caller that retries. */
  readonly attemptCount?: number
  /** Whether clients may be waiting, so that members which do not answer the leader are not tested. */
  readonly isHurried?: boolean
}

class BlockedError extends Error {}
/** A member that the check needs has not answered, as during its restart. */
class SilenceError extends Error {}

/** A running member's answer, or why there was none. */
type Answer = MemberFacts | Error

/**
 * @returns the leader's answer; for a returning member, possibly another member's.
 * @throws SettingError if this machine's settings do not fit; Error if it cannot reach the cluster.
 */
export async function checkJoin(joiner: Joiner): Promise<MemberFacts> {
  for (let left = joiner.attemptCount ?? 1; left > 1; left--) {
    try {
      return await checkCluster(joiner)
    } catch (error) {
      if (!(error instanceof SilenceError)) throw error
    }
    await sleep(joiner.io.timers, REPEAT_MS)
  }
  return checkCluster(joiner)
}

async function checkCluster(joiner: Joiner): Promise<MemberFacts> {
  const { io, token, keys, peer } = joiner
  const transport = new PeerTransport(io, SILENT, keys)
  const received = { count: 0 }
  let seekers: Token['members'] = []
  const listener = await transport.listen(peer, (stream) => {
    stream.handle({ onData: () => {}, onEnd: () => stream.destroy(), onClose: () => {} })
    stream.write(PEER_PONG)
    stream.end()
  })
  let socket: DatagramSocket | undefined
  try {
    socket = await transport.bindDatagrams(peer, (bytes) => {
      if (bytes.toString() === PEER_PONG) received.count++
      const leader = leaderInSeek(bytes.toString(), token.cluster)
      if (leader) seekers = [leader]
    })
    const answers = new Map<string, Answer>()
    await checkMembers(joiner, token.members, answers, received)
    // After a lost disk, the token may name no other member. But the leader still looks for this machine.
    if (answers.size === 0) await happens(io, () => seekers.length > 0)
    await checkMembers(joiner, seekers, answers, received)
    return judge(joiner, answers)
  } finally {
    await listener.close()
    await socket?.close()
  }
}

/** Adds the answers of these members, and of those that they name, by address. */
async function checkMembers(
  joiner: Joiner,
  members: Token['members'],
  answers: Map<string, Answer>,
  received: { readonly count: number },
): Promise<void> {
  const waiting = members.map(peerAddressOf)
  const own = addressText({ host: joiner.sip, port: joiner.peer.port })
  let running: MemberFacts['running'] | undefined
  for (let to = waiting.shift(); to; to = waiting.shift()) {
    if (answers.has(addressText(to)) || addressText(to) === own) continue
    const answer = await checkPatiently(joiner, to, received)
    answers.set(addressText(to), answer)
    if (answer instanceof Error || !answer.leader) continue
    // The token may name machines that are gone, and lack others.
    if (joiner.isHurried && answer.server === answer.leader) running = answer.running
    const tested = answer.members.filter(({ id }) => running?.includes(id) ?? true)
    waiting.splice(0, waiting.length, ...tested.map(peerAddressOf))
  }
}

/** An overloaded member misses some deadlines, whereas a firewall fails the same test every time. */
async function checkPatiently(
  joiner: Joiner,
  to: Address,
  received: { readonly count: number },
): Promise<Answer> {
  const faults = new Set<string>()
  for (let left = joiner.attemptCount ?? 1; left > 0; left--) {
    try {
      const answer = await checkMember(joiner, to, received)
      if (faults.size === 0 || !(answer instanceof Error)) return answer
      faults.add(answer.message)
    } catch (error) {
      if (!(error instanceof BlockedError)) throw error
      faults.add(error.message)
      if (left === 1 && faults.size === 1) throw error
    }
  }
  throw new SilenceError(
    `${to.host} answers only at times, and may be overloaded: try again when it is less busy`,
  )
}

/** @throws BlockedError if the member runs, but one of the transports is blocked in either direction. */
async function checkMember(
  joiner: Joiner,
  to: Address,
  received: { readonly count: number },
): Promise<Answer> {
  const { io, sip, peer } = joiner
  const [member, own] = [to, { host: sip, port: peer.port }].map(addressText)
  const blocked = (transport: string, from: string, address = ''): Error =>
    new BlockedError(
      `${transport} from ${from} to ${address} is blocked: allow TCP and UDP on that port between all machines`,
    )
  await resolveNames(joiner, to)
  const countBefore = received.count
  const { stream, answered } = ask(joiner, to)
  try {
    const [answer, hasEcho] = await Promise.all([answered, isEchoed(joiner, to)])
    if (answer instanceof Error && !hasEcho) return answer
    if (answer instanceof Error) throw blocked('TCP', 'this machine', member)
    if (!answer.hasConnected) throw blocked('TCP', to.host, own)
    if (!hasEcho) throw blocked('UDP', 'this machine', member)
    if (!(await happens(io, () => received.count > countBefore))) throw blocked('UDP', to.host, own)
    return answer
  } finally {
    stream.destroy()
  }
}

/** Lets each side resolve the other's name, so that a slow lookup is not mistaken for a firewall. */
async function resolveNames(joiner: Joiner, to: Address): Promise<void> {
  const { io, sip } = joiner
  await findIps(io, to.host, FULL_LOOKUP_MS)
  if ((await findIps(io, sip)).includes(sip)) return
  for (let left = NAME_ATTEMPTS; left > 0; left--) {
    const { stream, answered } = ask(joiner, to)
    const answer = await answered
    stream.destroy()
    if (answer instanceof Error || answer.hasConnected) return
  }
}

/** The member sends datagrams to the joiner for as long as the stream is open. */
function ask(
  { io, keys, sip, peer }: Joiner,
  to: Address,
): { stream: Stream; answered: Promise<Answer> } {
  const { promise: answered, resolve: settle } = Promise.withResolvers<Answer>()
  let line = ''
  let late = io.timers.after(CHECK_MS, () => stream.destroy())
  const handler: StreamHandler = {
    onOpen: () => {
      late.cancel()
      late = io.timers.after(3 * CHECK_MS, () => stream.destroy())
    },
    onData: (chunk) => {
      line += chunk.toString('latin1')
      const facts = parseObject(line)
      if (hasShape(facts, MEMBER_FACTS)) settle(facts)
      else if (line.length > FACTS_BYTES_MAX) stream.destroy()
    },
    onEnd: () => stream.destroy(),
    onClose: (error) => {
      late.cancel()
      settle(error ?? new Error('no answer'))
    },
  }
  const stream = io.network.connect(to, handler, keys.first)
  stream.write(`${TUNNEL.check}${JSON.stringify({ host: sip, port: peer.port })}\n`)
  return { stream, answered }
}

/** From another port, so that a firewall does not take the member's own datagrams for replies. */
export async function isEchoed(
  { io, keys, peer }: Pick<Joiner, 'io' | 'keys' | 'peer'>,
  to: Address,
  withinMs = CHECK_MS,
): Promise<boolean> {
  let hasEcho = false
  const socket = await new PeerTransport(io, SILENT, keys).bindDatagrams(
    { host: peer.host, port: 0 },
    () => {
      hasEcho = true
    },
  )
  for (let left = withinMs / PING_MS; left > 0 && !hasEcho; left--) {
    socket.send(Buffer.from(PEER_PING), to)
    await happens(io, () => hasEcho, PING_MS)
  }
  await socket.close()
  return hasEcho
}

async function happens(
  { timers }: Io,
  isDone: () => boolean,
  withinMs = CHECK_MS,
): Promise<boolean> {
  for (let left = withinMs / POLL_MS; left > 0 && !isDone(); left--) await sleep(timers, POLL_MS)
  return isDone()
}

function judge(joiner: Joiner, answers: ReadonlyMap<string, Answer>): MemberFacts {
  const { token, memoryBytes, memorySource, users, protocol = PROTOCOL } = joiner
  const running = [...answers.values()].filter(
    (answer): answer is MemberFacts => !(answer instanceof Error),
  )
  const ours = running.filter(
    ({ cluster }) => cluster === null || originOf(cluster) === token.cluster,
  )
  const asked = [...answers.keys()].join(' or ')
  if (answers.size === 0)
    throw new Error(
      'the token names only this machine: run raftcached invite on a member for a current token',
    )
  if (
    ours.length === 0 &&
    (running.length > 0 || [...answers.values()].some((answer) => answer instanceof TlsError))
  ) {
    throw new SettingError(
      `${asked} refuses the token, which is for another cluster or has an old key: run raftcached invite there for a current token`,
    )
  }
  if (ours.length === 0)
    throw new SilenceError(
      `no member answers at ${asked}: check that its server runs, and allow TCP and UDP on that port; if that server has left, run raftcached invite on a member for a current token`,
    )
  const leader = ours.find((facts) => facts.leader === facts.server)
  const fellow = ours.find(({ cluster }) => cluster === joiner.returnsTo)
  if (fellow && ours.every((facts) => facts.leader === null)) return fellow
  if (!leader)
    throw new SilenceError(
      'the cluster has no leader that this machine can reach: run raftcached status on a member',
    )
  const unreached = leader.members.find(
    ({ id }) => leader.running.includes(id) && !ours.some(({ server }) => server === id),
  )
  if (unreached && answers.has(addressText(peerAddressOf(unreached)))) {
    throw new SilenceError(
      `the member at ${addressText(peerAddressOf(unreached))} answers the leader, but not this machine: allow TCP and UDP on that port`,
    )
  }
  if (leader.protocol > protocol)
    throw new SettingError('the cluster runs a later version: upgrade raftcached on this machine')
  if (leader.protocol < OLDEST_PEER_PROTOCOL)
    throw new Error(
      `the cluster has servers that are older than ${OLDEST_PEER_RELEASE}: ${UPGRADE_ADVICE}; if those servers are gone for good, first upgrade the others to this version`,
    )
  const neededBytes = Math.min(
    ...ours.map((facts) => facts.memoryBytes ?? Number.POSITIVE_INFINITY),
  )
  if (memoryBytes < neededBytes) {
    throw new SettingError(
      `every member holds all items, and this machine's -m ${Math.floor(memoryBytes / MIB)} is less than the cluster's: set -m ${Math.ceil(neededBytes / MIB)} in ${memorySource}`,
    )
  }
  if (leader.users !== (users?.permissions ?? null)) {
    const advice =
      leader.users === null
        ? 'remove --auth-file here, or add it on all members'
        : "give it a copy of the members' --auth-file"
    throw new SettingError(`this machine's logins differ from the cluster's: ${advice}`)
  }
  return leader
}

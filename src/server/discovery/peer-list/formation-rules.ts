/**
 * Decides from the answers of the listed peers (`--peers`) what a server does about its cluster. Pure.
 *
 * A server without data joins the cluster that any peer has. It founds a cluster only if every listed peer
 * answers that it is empty: a silent peer may have the only copy of the data, so a majority is not enough.
 *
 * See docs/internals/design/token-clusters.md#a-list-of-peers.
 */
import { type Address, addressText } from '../../../io/io.ts'
import { originOf } from '../../../protocol/cluster/cluster-id.ts'
import { quorumSize } from '../../../protocol/cluster/status.ts'
import type { PeerState } from '../../../protocol/cluster/tunnel.ts'
import { listed } from '../../../protocol/words.ts'

/** The outcome of one question to a listed peer. */
export type PeerReply =
  | { readonly kind: 'self'; readonly name: Address }
  | { readonly kind: 'answer'; readonly name: Address; readonly state: PeerState }
  | {
      readonly kind: 'silent'
      readonly name: Address
      /** Continues the peer's name. */
      readonly why: string
      /** Of a peer that has the key, but does not list this name. Nobody joins it, but its data counts. */
      readonly state?: PeerState
    }

type Answer = Extract<PeerReply, { kind: 'answer' }>

/** One reply for each listed name, in the order of the list. */
export type PeerRound = readonly PeerReply[]

export type FormationVerdict =
  | { readonly kind: 'join'; readonly cluster: string; readonly members: readonly Address[] }
  /** All peers are empty, and this server has the first name. `lives` identifies their processes. */
  | { readonly kind: 'candidate'; readonly lives: string }
  | { readonly kind: 'found' }
  | { readonly kind: 'wait'; readonly why: string }

/**
 * The answers of one round date from different moments. If the same processes are empty in two rounds, they
 * were all empty between the rounds. A candidate says so in its answers from the first round on, so of two
 * servers that outdated names make the first, at least one sees the other.
 *
 * @param before The verdict of the previous round.
 */
export function judgeFormation(
  round: PeerRound,
  before: FormationVerdict | null,
): FormationVerdict {
  const answers = answersIn(round)
  const members = answers.filter(({ state }) => state.cluster !== null)
  if (members.length > 0) return judgeJoin(round, members)
  const obstacles = round.flatMap((reply) => whyNotEmpty(reply, round) ?? [])
  if (obstacles.length > 0)
    return wait(
      `it has found no cluster to join, and cannot found one, because ${listed(obstacles)}`,
    )
  const [first] = round
  if (round.every(({ kind }) => kind !== 'self'))
    return wait('no name in --peers leads to this server: list this server too, with its --sport')
  if (first?.kind === 'answer') return wait(`${addressText(first.name)} is to found the cluster`)
  const rival = answers.find(({ state }) => state.isCandidate)
  if (rival) return wait(`${addressText(rival.name)} also has the first name: check DNS`)
  const lives = answers.map(({ state }) => state.life).join()
  const isConfirmed = before?.kind === 'candidate' && before.lives === lives
  return isConfirmed ? { kind: 'found' } : { kind: 'candidate', lives }
}

function whyNotEmpty(reply: PeerReply, round: PeerRound): string | null {
  const name = addressText(reply.name)
  if (reply.kind === 'silent') return `${name} ${reply.why}`
  const first = round.find((other) => other.kind === reply.kind && lifeOf(other) === lifeOf(reply))
  if (first && first !== reply)
    return `${name} leads to the same server as ${addressText(first.name)}`
  if (reply.kind === 'self') return null
  if (reply.state.peers?.join() !== round.map((each) => addressText(each.name)).join())
    return `${name} has other --peers`
  return reply.state.isEmpty ? null : `${name} has data that it has set aside`
}

function judgeJoin(round: PeerRound, members: readonly Answer[]): FormationVerdict {
  const led = members.filter(({ state }) => state.hasLeader)
  const [cluster, other] = new Set(led.map(({ state }) => originOf(state.cluster ?? '')))
  if (other) return wait(`${namesOf(led)} belong to different clusters: stop the wrong servers`)
  if (cluster) return { kind: 'join', cluster, members: led.map(({ name }) => name) }
  if (isAbandoned(round, members))
    return wait(
      `no listed server holds any item, and a lost disk keeps the cluster from forming: move away the data directory of ${namesOf(members)}, and restart`,
    )
  return wait(
    `the cluster of ${namesOf(members)} has no leader: start its other servers; if most of their data is lost, run raftcached recover --data DIR on a survivor`,
  )
}

/** Whether no peer has a write, and no peer can get the votes that it needs. */
function isAbandoned(round: PeerRound, members: readonly Answer[]): boolean {
  if (round.some(({ kind }) => kind === 'silent')) return false
  const present = members.map(({ state }) => state.server)
  return members.every(({ state: { formingVoters: voters } }) => {
    return (
      voters !== null &&
      voters.filter((id) => present.includes(id)).length < quorumSize(voters.length)
    )
  })
}

/**
 * Continues the reason for a wait. A client or HTTP port does not speak the peers' protocol, and so
 * seems to be silent or to have another key.
 */
export function portHint(round: PeerRound, ownPort: number): string {
  if (!round.some(({ kind, name }) => kind === 'silent' && name.port !== ownPort)) return ''
  return `; --peers needs each server's port for peers (--sport, here ${ownPort}), not its port for clients or HTTP`
}

/** A listed peer that belongs to another cluster than a member. */
export interface Stranger {
  readonly text: string
  readonly hasLeader: boolean
}

export function strangersIn(round: PeerRound, cluster: string): Stranger[] {
  return round.flatMap((reply) => {
    const state = stateIn(reply)
    const other = state?.cluster && originOf(state.cluster)
    if (!other || other === cluster) return []
    const text = `the peer ${addressText(reply.name)} has the data of cluster ${other}, and this server that of cluster ${cluster}: decide which cluster to keep, and restart the other cluster's servers with their data directories moved aside`
    return [{ text, hasLeader: state.hasLeader }]
  })
}

/**
 * Whether a member's cluster has most of the list. An `outnumbered` member must acknowledge nothing,
 * because the operator will keep the others' data, and so discard this member's writes.
 *
 * Strangers outnumber a member once they are half of the list, which is most of its peers. So of two
 * clusters that make up the list, at most one goes on, and a cluster with a majority always does. A
 * stranger counts without a leader too, because it may be loading its data or awaiting an election. A
 * silent or empty peer counts for neither side, because one server with data may serve before its peers exist.
 *
 * Outdated names can lead to one process twice, so processes are counted. `majority` and `outnumbered`
 * exclude each other, and further replies change neither, so a caller need not wait for silent peers.
 *
 * @param replies Those that have arrived in one round.
 */
export function judgeShare(
  replies: PeerRound,
  nameCount: number,
  cluster: string,
): 'majority' | 'outnumbered' | 'unknown' {
  const own = new Set<string | null>()
  const others = new Set<string | null>()
  for (const reply of replies) {
    const its = stateIn(reply)?.cluster
    if (reply.kind === 'self' || (its && originOf(its) === cluster)) own.add(lifeOf(reply))
    else if (its) others.add(lifeOf(reply))
  }
  if (2 * others.size >= nameCount) return 'outnumbered'
  return 2 * own.size > nameCount ? 'majority' : 'unknown'
}

function answersIn(round: PeerRound): Answer[] {
  return round.filter((reply) => reply.kind === 'answer')
}

function stateIn(reply: PeerReply): PeerState | undefined {
  return reply.kind === 'self' ? undefined : reply.state
}

function lifeOf(reply: PeerReply): string | null {
  return stateIn(reply)?.life ?? null
}

function namesOf(answers: readonly Answer[]): string {
  return listed(answers.map(({ name }) => addressText(name)))
}

function wait(why: string): FormationVerdict {
  return { kind: 'wait', why }
}

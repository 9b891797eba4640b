/**
 * Does for a token cluster what load balancers do for another: it leads a server to the leader, and finds
 * the other side if the cluster has split in two (split-rules.ts).
 *
 * Its datagrams are addressed to the cluster, and not to a server ID or an epoch, so a token outlasts
 * replacements and recoveries. A token never founds a cluster.
 */

import {
  type Address,
  addressText,
  type Io,
  isLoopback,
  sleep,
  type Timer,
} from '../../../io/io.ts'
import type { Logger } from '../../../io/logger.ts'
import { DIRECTORY_HINT } from '../../../options/service-paths.ts'
import { epochOf } from '../../../protocol/cluster/cluster-id.ts'
import { inParts } from '../../../protocol/cluster/parts.ts'
import {
  hasShape,
  isBoolean,
  isName,
  listOf,
  oneOf,
  optional,
  orNull,
  parseObject,
  type Shaped,
  shaped,
} from '../../../protocol/cluster/shape.ts'
import { SERVER_ADDRESS, type ServerAddress } from '../../../protocol/cluster/status.ts'
import { peerAddressOf, type Token } from '../../../protocol/cluster/token.ts'
import { PEER_PING, PEER_PONG } from '../../../protocol/cluster/tunnel.ts'
import { PEER_ADDRESS } from '../../log/split-files.ts'
import { isSameAddress } from '../../members/membership.ts'
import { memberOf } from '../../raft/config.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import type { SplitGuard } from './split-guard.ts'
import { STANDING } from './split-rules.ts'

/** How often a server asks while it looks for its leader, and otherwise. */
const SEEK_MS = { unsettled: 200, settled: 1_000 } as const
/** How long a sole voter waits for the answers of the other members, before it leads. */
const ANSWER_WAIT_MS = 500
/** If it knows no member, it waits this long for the heartbeat of a leader that it does not know. */
const LISTEN_MS = 250
const POLL_MS = 5
const REMIND_MS = 30_000
/** The most addresses that are remembered from other servers' messages. */
const HEARD_MAX = 64
/** The most addresses that a message passes on. */
const HINTS_MAX = 16
/** How long a leader asks at the addresses of a new token for servers that its configuration lacks. */
const NEW_TOKEN_MS = 60_000

const SEEK = {
  type: oneOf('seek', 'seekResp'),
  /** The ID in the sender's token, and that of its data. */
  origin: isName,
  cluster: orNull(isName),
  leader: orNull(shaped(SERVER_ADDRESS)),
  /** Whether the sender has served no client yet. */
  isStarting: isBoolean,
  /** null while the sender has no data loaded. */
  standing: orNull(shaped(STANDING)),
  /** Where the sender has met members that its configuration lists elsewhere. */
  hints: optional(listOf(shaped(PEER_ADDRESS), HINTS_MAX)),
}
type Seek = Shaped<typeof SEEK>

/** @returns the leader that a datagram of this cluster names; null for any other datagram. */
export function leaderInSeek(text: string, origin: string): ServerAddress | null {
  const seek = parseObject(text)
  return hasShape(seek, SEEK) && seek.origin === origin ? seek.leader : null
}

export interface TokenLinkOptions {
  readonly io: Io
  readonly logger: Logger
  readonly token: Pick<Token, 'cluster' | 'members'>
  readonly self: ServerAddress
  readonly clusterId: () => string | null
  readonly replica: () => Replica | null
  readonly guard: () => SplitGuard | null
  readonly send: (bytes: Buffer, to: Address) => void
  /** The cluster has this leader, which does not know this server at its address. */
  readonly onLeader: (cluster: string, leader: ServerAddress) => void
  readonly readToken?: (() => Promise<Pick<Token, 'members'>>) | undefined
  /** These members may be at these addresses, and may not know this server's address. */
  readonly onMet: (members: Token['members']) => void
  /** This server leads or is about to, and the configuration may have another address for it. */
  readonly onMoved: () => void
}

export class TokenLink {
  isStarting = true
  readonly #options: TokenLinkOptions
  /** Where other servers really are. An old snapshot or log entry may name another address. */
  readonly #heard = new Map<ServerId, Address>()
  /** By address: servers that may belong to another side. A leader asks them until they answer. */
  readonly #unanswered = new Map<string, Address>()
  /** By address: where other servers have met members. Each address is asked once. */
  readonly #hinted = new Map<string, Address>()
  /** The addresses that were passed to `onMet` in the current second. */
  readonly #met = new Set<string>()
  /** The members in the token and in its file, and when those last changed. */
  #invited: Token['members']
  #invitedMs: number
  #refreshAtMs = 0
  #timer: Timer | null = null
  #remindAtMs: number
  #isListening = false
  #isStopped = false

  constructor(options: TokenLinkOptions) {
    this.#options = options
    this.#invited = options.token.members
    this.#invitedMs = options.io.clock.monotonicMs()
    this.#remindAtMs = options.io.clock.monotonicMs() + 3 * SEEK_MS.settled
  }

  get addresses(): ReadonlyMap<ServerId, Address> {
    return this.#heard
  }

  /** Where other members may be, apart from the configuration. */
  get hints(): Address[] {
    const invited = this.#invited.filter(({ id }) => id !== this.#options.self.id)
    return [...this.#heard.values(), ...invited.map(peerAddressOf)]
  }

  /** The members that were last heard at another address than the configuration lists. */
  get #displaced(): { listed: Address; heard: Address }[] {
    return (this.#options.replica()?.raft.config.members ?? []).flatMap((member) => {
      const [listed, heard] = [peerAddressOf(member), this.#heard.get(member.id)]
      return heard && addressText(heard) !== addressText(listed) ? [{ listed, heard }] : []
    })
  }

  get whyWaiting(): string {
    const addresses = this.#options.token.members.map((member) =>
      addressText(peerAddressOf(member)),
    )
    return `this server has no data, and has found no leader at ${addresses.join(', ')}: run raftcached status on those machines, start them if they are down, and allow TCP and UDP between them; if most of their data is lost, run raftcached recover --data DIR on a survivor ${DIRECTORY_HINT}`
  }

  heard(id: ServerId, address: Address): void {
    const [oldest = ''] = this.#heard.keys()
    if (!this.#heard.delete(id) && this.#heard.size >= HEARD_MAX) this.#heard.delete(oldest)
    this.#heard.set(id, address)
  }

  /**
   * A sole voter needs no vote, so nothing else would keep it from serving outdated data. Call this before
   * such a server takes part in Raft. Its stored members are asked until they answer, however late.
   */
  async askBeforeLeading(): Promise<void> {
    const { io, replica } = this.#options
    const startMs = io.clock.monotonicMs()
    for (const to of this.#targets) this.#askUntilAnswered(to)
    const waitMsMin = this.#unanswered.size === 0 ? LISTEN_MS : 0
    const waitMs = (): number => (this.#unanswered.size > 0 ? ANSWER_WAIT_MS : waitMsMin)
    this.#isListening = true
    this.seek()
    while (io.clock.monotonicMs() - startMs < waitMs() && !this.#isStopped)
      await sleep(io.timers, POLL_MS)
    this.#isListening = false
    if (!this.#isStopped) this.#options.onMoved()
    const stored = replica()?.raft.config.members.map((each) => addressText(peerAddressOf(each)))
    for (const address of this.#unanswered.keys())
      if (!stored?.includes(address)) this.#unanswered.delete(address)
  }

  /** Asks now, and from then on regularly. */
  seek(): void {
    if (this.#isStopped) return
    const { io, logger, self, replica, clusterId, guard, onMoved } = this.#options
    guard()?.observe()
    this.#refresh()
    const isSettled = this.#isSettled
    this.#timer?.cancel()
    this.#timer = io.timers.after(SEEK_MS[isSettled ? 'settled' : 'unsettled'], () => this.seek())
    if (!isSettled && replica()?.raft.role === 'leader') onMoved()
    const targets = new Map(this.#targets.map((to) => [addressText(to), to]))
    for (const [text, to] of this.#hinted) targets.set(text, to)
    this.#hinted.clear()
    targets.delete(addressText(peerAddressOf(self)))
    for (const to of targets.values()) this.#send('seek', to)
    if (clusterId() !== null || io.clock.monotonicMs() < this.#remindAtMs) return
    this.#remindAtMs = io.clock.monotonicMs() + REMIND_MS
    logger.warn({}, this.whyWaiting)
  }

  #refresh(): void {
    const { io, token, readToken } = this.#options
    const nowMs = io.clock.monotonicMs()
    if (nowMs < this.#refreshAtMs) return
    this.#refreshAtMs = nowMs + SEEK_MS.settled - SEEK_MS.unsettled
    this.#met.clear()
    readToken?.().then(
      (saved) => {
        // A former copy starts with later members than its file has.
        const members = [...saved.members, ...token.members]
        if (JSON.stringify(members) !== JSON.stringify(this.#invited)) this.#invitedMs = nowMs
        this.#invited = members
      },
      () => {}, // the reader of the keys reports an unusable file
    )
  }

  /** A leader asks the servers that it has lost, because they may have been recovered without it. */
  get #targets(): Address[] {
    const replica = this.#options.replica()
    const { members = [], lost = [] } = replica?.raft.config ?? {}
    const listed = [...members, ...lost]
    const former = this.#options.guard()?.formerMembers ?? []
    if (!this.#isSettled) {
      // After an exchange, another member has this server's former address.
      const known = [...this.#invited, ...listed].filter((each) => !this.#isPlaceholder(each))
      return [...known.map(peerAddressOf), ...former, ...this.#heard.values()]
    }
    if (replica?.raft.role !== 'leader') return this.#displaced.map((member) => member.listed)
    const { io, clusterId } = this.#options
    const missing = [...members.filter(({ id }) => !replica.members.isLive(id)), ...lost]
    // The members from before a recovery may have forgotten this server, and then never ask it.
    const isRecovered = epochOf(clusterId() ?? '') > 0
    const isTokenNew = io.clock.monotonicMs() - this.#invitedMs < NEW_TOKEN_MS
    const invited = this.#invited.filter(
      ({ id }) =>
        isRecovered ||
        missing.some((member) => member.id === id) ||
        (isTokenNew && !memberOf(replica.raft.config, id)),
    )
    return [...[...missing, ...invited].map(peerAddressOf), ...former, ...this.#unanswered.values()]
  }

  /** A server that has run alone is stored with a loopback address, which it has never opened. */
  #isPlaceholder({ id, sip }: Token['members'][number]): boolean {
    return id === this.#options.self.id && isLoopback(sip)
  }

  get #isSettled(): boolean {
    const { self, replica } = this.#options
    const raft = replica()?.raft
    const known = raft && memberOf(raft.config, self.id)
    return raft?.leaderId !== null && known !== undefined && isSameAddress(known, self)
  }

  get #leader(): ServerAddress | null {
    const { self, replica } = this.#options
    const raft = replica()?.raft
    if (raft?.role === 'leader') return self
    return (raft && memberOf(raft.config, raft.leaderId ?? '')) ?? null
  }

  #send(type: Seek['type'], to: Address, asker?: Seek): void {
    const { token, clusterId, guard, send } = this.#options
    const seek: Seek = {
      type,
      origin: token.cluster,
      cluster: clusterId(),
      leader: this.#leader,
      isStarting: this.isStarting,
      standing: guard()?.standing(asker?.standing) ?? null,
      hints: this.#displaced.map(({ heard }) => heard).slice(0, HINTS_MAX),
    }
    for (const datagram of inParts(Buffer.from(JSON.stringify(seek)))) send(datagram, to)
  }

  /** @returns false if the datagram is of another kind. */
  receive(text: string, from: Address): boolean {
    if (text === PEER_PING) {
      this.#options.send(Buffer.from(PEER_PONG), from)
      return true
    }
    const seek = parseObject(text)
    if (!hasShape(seek, SEEK) || seek.origin !== this.#options.token.cluster) {
      if (this.#isListening) this.#askStranger(from)
      return false
    }
    if (this.#isStopped) return true
    const { guard, onLeader } = this.#options
    guard()?.observe()
    if (seek.type === 'seek') this.#send('seekResp', from, seek)
    this.#compare(seek, from)
    this.#meet(seek, from)
    if (seek.cluster && seek.leader && !this.#isSettled && !this.#isStopped)
      onLeader(seek.cluster, seek.leader)
    return true
  }

  /**
   * A `seek` redirects no traffic. It makes this server announce itself to the sender, which does the same
   * on the answer, and announcements are checked for duplicates. An unconfirmed copy has no standing.
   */
  #meet({ cluster, standing, hints = [] }: Seek, from: Address): void {
    const { clusterId, onMet } = this.#options
    if (cluster !== clusterId() || standing === null || this.#isStopped) return
    if (this.#met.has(addressText(from))) return
    this.#met.add(addressText(from))
    if (!this.#isSettled) {
      const others = [...hints, ...standing.members].filter(({ host }) => !isLoopback(host))
      for (const to of others) this.#hinted.set(addressText(to), to)
    }
    onMet([{ id: standing.id, sip: from.host, sport: from.port }])
  }

  #compare({ type, cluster, leader, isStarting, standing }: Seek, from: Address): void {
    if (cluster === null || standing === null) return
    const where = addressText(from)
    if (type === 'seekResp') this.#unanswered.delete(where)
    // Only an answer says whether the other side had a majority.
    else if (cluster !== this.#options.clusterId()) this.#askUntilAnswered(from)
    // Of two leaders, each must hear from the other.
    const own = this.#options.replica()?.raft
    if (own?.role === 'leader' && leader && leader.id !== own.id && leader.id !== standing.id)
      this.#askUntilAnswered(peerAddressOf(leader))
    const other = { cluster, isStarting, hasLeader: leader !== null, standing }
    this.#options.guard()?.meet(other, where, this.isStarting)
  }

  /** Any message may come from the leader of a cluster that this server has forgotten. */
  #askStranger(address: Address): void {
    this.#askUntilAnswered(address)
    this.#send('seek', address)
  }

  #askUntilAnswered(address: Address): void {
    const text = addressText(address)
    const isOwn = text === addressText(peerAddressOf(this.#options.self))
    if (!isOwn && this.#unanswered.size < HEARD_MAX) this.#unanswered.set(text, address)
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }
}

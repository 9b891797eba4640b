/**
 * Has another member, the target, execute the reads and writes of this token member's clients, from
 * the start of the process until its own replica has caught up once. The connections stay here, with
 * their logins, permissions and limits. See docs/internals/design/token-clusters.md.
 *
 * Invariants, which `write` asserts:
 *
 * - A write is sent once, so it takes effect at most once.
 * - A connection has writes in flight in only one place: at one target, or at this server's replica.
 * - After an unknown outcome, a connection starts no further write, which the lost write could overtake.
 */
import type { PeerTransport } from '../../auth/peer-transport.ts'
import { type Address, addressText, type Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { peerAddressOf } from '../../protocol/cluster/token.ts'
import { violated } from '../../protocol/invariant.ts'
import { memberOf, voterCount } from '../raft/config.ts'
import type { Replica } from '../replica/replica.ts'
import type { ClientState, Waiter } from '../requests/writes.ts'
import { RelayLink } from './relay-link.ts'
import { REPORT_MS, type TargetState } from './relay-stream.ts'
import { RelayedReads } from './relayed-reads.ts'
import { mayRelayTo, type OwnFacts } from './target-rules.ts'

/** How long requests wait for a target although this server has a replica. An election takes less. */
const TARGET_WAIT_MS = 1_000
const RECONNECT_MS = 500
const ADDRESSES_MAX = 64

export interface MemberRelayOptions {
  readonly io: Io
  readonly logger: Logger
  readonly transport: PeerTransport
  readonly requestTimeoutMs: number
  readonly own: () => OwnFacts
  readonly isLoading: () => boolean
  /** null while this server has no replica that may serve. */
  readonly replica: () => Replica | null
  /** Called when the result of `routeOf` may have changed. */
  readonly onChange: () => void
  readonly onTimeout: () => void
}

/** Where a request is executed, unless it has to wait. */
export type RequestRoute = 'relay' | 'replica' | 'wait'

/** A connection's relayed writes that are in flight. */
interface Writer {
  readonly link: RelayLink
  readonly waiters: Set<Waiter>
}

export class MemberRelay {
  readonly reads: RelayedReads
  /** The last report of any target. */
  targetState: TargetState | null = null
  /** When there last was a target, or when the relay began. */
  servedMs: number
  readonly #options: MemberRelayOptions
  /** By address. All members get a tunnel, so that they know that this server is loading. */
  readonly #links = new Map<string, RelayLink>()
  /** The connections that have relayed writes in flight. */
  readonly #writers = new Map<ClientState, Writer>()
  #target: RelayLink | null = null
  /** What the target had applied when the replica began to keep up. */
  #goalIndex: number | null = null
  #isEnded = false

  constructor(options: MemberRelayOptions) {
    const { io } = options
    this.#options = options
    this.servedMs = io.clock.monotonicMs()
    this.reads = new RelayedReads({
      ...options,
      logTimeMs: () => this.targetState?.logTimeMs ?? 0,
      stream: () => this.#target?.stream ?? null,
    })
    io.timers.after(REPORT_MS, () => this.#tick())
  }

  /** The target's peer address; null if there is no target. */
  get target(): Address | null {
    return this.#target?.address ?? null
  }

  /** Whether all connections have returned to the replica. */
  get isOver(): boolean {
    return this.#isEnded && this.#writers.size === 0
  }

  /** @param client Given for a write. */
  routeOf(client?: ClientState): RequestRoute {
    const writer = client && this.#writers.get(client)
    if (writer && writer.link !== this.#target) return 'wait'
    if (this.#isEnded) return 'replica'
    return this.#target ? 'relay' : 'wait'
  }

  /** Requires the route `relay`. @param command Valid only during the call. */
  write(command: Buffer, waiter: Waiter): void {
    const { client } = waiter
    const link = this.#target
    const writer = this.#writers.get(client)
    const waiters = writer?.waiters ?? new Set()
    if (!link) violated('a write is relayed without a target', { relayedCount: waiters.size })
    if (waiters.has(waiter)) violated('a write is relayed twice', { relayedCount: waiters.size })
    if ((writer && writer.link !== link) || client.openCount > 0)
      violated('a connection has writes in flight in two places', {
        relayedCount: waiters.size,
        openCount: client.openCount,
      })
    if (client.isOrderLost)
      violated('a write is relayed after an unknown outcome', { relayedCount: waiters.size })
    this.#writers.set(client, { link, waiters })
    waiters.add(waiter)
    link.write(command, (outcome) => {
      if (outcome.kind === 'unknown') client.loseOrder()
      // While the write still counts, the writes that `done` starts queue behind those that wait.
      waiter.done(outcome)
      waiters.delete(waiter)
      if (waiters.size > 0) return
      this.#writers.delete(client)
      this.reads.askSoon()
      if (link !== this.#target) this.#options.onChange()
    })
  }

  /** @param address A peer address at which a member may be. */
  addCandidate(address: Address): void {
    if (!this.#links.has(addressText(address)) && this.#links.size < ADDRESSES_MAX)
      this.#connect(address)
  }

  #connect(address: Address): void {
    if (this.#isEnded) return
    const { io, own } = this.#options
    const link = new RelayLink(address, {
      ...this.#options,
      onState: ({ members }) => {
        this.update()
        for (const member of members)
          if (member.id !== own().id) this.addCandidate(peerAddressOf(member))
      },
      onItems: (answer) => this.reads.receive(answer),
      onClosed: () => {
        this.update()
        if (!this.#isEnded) io.timers.after(RECONNECT_MS, () => this.#connect(address))
      },
    })
    this.#links.set(addressText(address), link)
    this.#report(link)
  }

  #report({ stream }: RelayLink): void {
    const { own, isLoading } = this.#options
    stream.report({ type: 'relaying', server: own().id, isLoading: isLoading() })
  }

  get #openLinks(): RelayLink[] {
    return [...this.#links.values()].filter(({ isClosed }) => !isClosed)
  }

  #tick(): void {
    const { io } = this.#options
    const nowMs = io.clock.monotonicMs()
    for (const link of this.#openLinks) {
      this.#report(link)
      link.tick(nowMs)
      if (this.#isEnded) link.closeIfIdle()
    }
    this.update()
    this.reads.expire(nowMs)
    this.reads.askSoon()
    if (!this.isOver) io.timers.after(REPORT_MS, () => this.#tick())
  }

  /** Chooses the target, or ends the relay. */
  update(): void {
    if (this.#isEnded) return
    const { io, logger, onChange } = this.#options
    const nowMs = io.clock.monotonicMs()
    const target = this.#chooseTarget()
    if (this.#isReplicaBetter(target?.state ?? null, nowMs)) {
      if (this.targetState) logger.info({}, 'serving clients from the data of this server now')
      return this.end()
    }
    if (target) {
      const where = addressText(target.address)
      if (!this.targetState)
        logger.info({}, `serving clients through ${where} until this server has caught up`)
      this.targetState = target.state
      this.servedMs = nowMs
    }
    if (target === this.#target) return
    this.#target = target
    this.reads.askAgain()
    onChange()
  }

  /** The leader saves a round trip. A member with an older term may be a leader that has fallen silent. */
  #chooseTarget(): RelayLink | null {
    const own = this.#options.own()
    const allowed = this.#openLinks.filter(({ state }) => state && mayRelayTo(state, own))
    const term = Math.max(...allowed.map(({ state }) => state?.term ?? 0))
    const usable = allowed.filter(({ state }) => state?.term === term)
    const present = usable.find((link) => link === this.#target)
    return usable.find(({ state }) => state?.isLeader) ?? present ?? usable[0] ?? null
  }

  #isReplicaBetter(target: TargetState | null, nowMs: number): boolean {
    const replica = this.#options.replica()
    if (!replica) return false
    const { raft, machine, policy } = replica
    if (raft.role === 'leader') {
      // A sole voter that the target contradicts is a restored image, and is about to stop.
      const hasOtherVoter = target?.members.some(({ id, voter }) => voter && id !== raft.id)
      return voterCount(raft.config) > 1 || !hasOtherVoter
    }
    const follows = raft.leaderId !== null && memberOf(machine.config, raft.id) !== undefined
    if (follows && policy.mayPin) {
      // The replica keeps up only with the commits that it knows of, which may be few after a snapshot.
      this.#goalIndex ??= target?.appliedIndex ?? 0
      if (machine.appliedIndex >= this.#goalIndex) return true
    } else this.#goalIndex = null
    if (!target) return this.#openLinks.length === 0 || nowMs >= this.servedMs + TARGET_WAIT_MS
    return follows && !replica.isLoadingSnapshot && machine.appliedIndex >= target.appliedIndex
  }

  /** Relays no further request. The writes in flight still get their outcomes. */
  end(): void {
    this.#isEnded = true
    this.#target = null
    for (const link of this.#openLinks) link.closeIfIdle()
    this.#options.onChange()
  }
}

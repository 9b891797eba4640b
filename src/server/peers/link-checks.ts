/**
 * Checks the links to other servers (link.ts), and replaces streams that have stalled.
 *
 * Links within the group are checked all the time, between followers too, so that they work when
 * the leader changes. An idle stream carries probes. Each check also says which members the sender
 * reaches. A link to another shard is checked while bytes are unconfirmed, and when any stream
 * begins to stall: a firewall that has forgotten one connection has probably forgotten more.
 */
import { type Address, addressText, type Timer, type Timers } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { HealthCondition } from '../../protocol/cluster/conditions.ts'
import type { ServerId } from '../raft/types.ts'
import { type CheckedStream, PeerLink, PROOF_BYTES, type Transport } from './link.ts'
import type { LinkCheck, LinkCheckResp, PeerMessage } from './peer-messages.ts'

export const LINK_CHECK_MS = 500
/** A member's report expires after this many of this server's checks. */
const REPORT_CHECKS = 3

/** The members to which a server's link is reliable, and those to which it has failed. */
export type Reach = Pick<LinkCheck, 'reached' | 'unreached'>

export interface LinkChecksOptions {
  readonly self: ServerId
  readonly life: string
  readonly timers: Timers
  readonly logger: Logger
  /** The members of this server's group. */
  readonly members: () => readonly ServerId[]
  /** The current stream to each peer. */
  readonly streams: ReadonlyMap<ServerId, CheckedStream>
  /** Undefined if the address is not known, or this server has no open log yet. */
  readonly addressToCheck: (id: ServerId) => Address | undefined
  /** Writes the message at once. */
  readonly send: (message: PeerMessage) => void
  readonly replaceStream: (id: ServerId) => void
  /** Called repeatedly while a link within the group has failed, with each member's latest report. */
  readonly onFailure: (reports: ReadonlyMap<ServerId, Reach>) => void
}

export class LinkChecks {
  readonly #options: LinkChecksOptions
  readonly #links = new Map<ServerId, PeerLink>()
  readonly #reports = new Map<ServerId, Reach & { checksLeft: number }>()
  #conditions: readonly HealthCondition[] = []
  #timer: Timer | null = null

  constructor(options: LinkChecksOptions) {
    this.#options = options
  }

  /** The links on which only one transport works. */
  get conditions(): readonly HealthCondition[] {
    return this.#conditions
  }

  start(): void {
    this.#timer = this.#options.timers.after(LINK_CHECK_MS, () => {
      this.start()
      this.#checkAll()
    })
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** Bytes have arrived on the peer's own stream. */
  received(id: ServerId): void {
    this.#links.get(id)?.received()
  }

  /** @param bytes How much of the stream in question has arrived here. */
  answer(check: LinkCheck, bytes: number): void {
    const { self, members, send } = this.#options
    const { from, life, stream, reached, unreached } = check
    send({ type: 'linkCheckResp', from: self, to: from, life, stream, bytes })
    if (!members().includes(from)) return
    this.#reports.set(from, { reached, unreached, checksLeft: REPORT_CHECKS })
    if (unreached.length > 0) this.#reportFailures()
  }

  answered({ from, life, stream, bytes }: LinkCheckResp): void {
    const { streams, replaceStream, logger } = this.#options
    const link = this.#links.get(from)
    if (life !== this.#options.life || !link?.answered(stream, bytes)) return
    if (streams.get(from)?.number !== stream) return
    if (!link.hasFailed)
      logger.warn({}, `the connection to server ${from} has stalled: replacing it`)
    replaceStream(from)
  }

  #checkAll(): void {
    const { self, streams, addressToCheck } = this.#options
    const members = this.#options.members()
    for (const id of new Set([...members, ...streams.keys(), ...this.#links.keys()])) {
      if (id === self || !addressToCheck(id)) this.#links.delete(id)
      else if (!this.#links.has(id)) this.#links.set(id, new PeerLink())
    }
    const isAnyStalling = [...this.#links.values()].some((link) => link.isBeginningToStall)
    const checked = [...this.#links].flatMap(([id, link]) => {
      const evenIfIdle = isAnyStalling || members.includes(id)
      if (!evenIfIdle && !link.isUnconfirmed(streams.get(id))) return []
      this.#probe(id, link, evenIfIdle)
      link.check(streams.get(id))
      return id
    })
    const reach = this.#ownReach
    for (const to of checked) {
      const { life, send } = this.#options
      const stream = streams.get(to)?.number ?? 0
      send({ type: 'linkCheck', from: self, to, life, stream, ...reach })
    }
    for (const [id, report] of this.#reports)
      if (--report.checksLeft === 0) this.#reports.delete(id)
    this.#updateConditions()
    if (reach.unreached.length > 0) this.#reportFailures()
  }

  /** Opens a stream if there is none, and gives it something to prove its progress with. */
  #probe(to: ServerId, link: PeerLink, evenIfIdle: boolean): void {
    const { self: from, streams, send } = this.#options
    const stream = streams.get(to)
    const paddingBytes = Math.max(0, PROOF_BYTES - (stream?.writtenBytes ?? 0))
    const isIdle = evenIfIdle && stream !== undefined && !link.hasCarried(stream)
    if (paddingBytes > 0 || isIdle) send({ type: 'probe', from, to, paddingBytes })
  }

  get #ownReach(): Reach {
    const members = this.#options.members()
    return {
      reached: members.filter((id) => this.#links.get(id)?.isReliable),
      unreached: members.filter((id) => this.#links.get(id)?.hasFailed),
    }
  }

  #reportFailures(): void {
    const { self, onFailure } = this.#options
    onFailure(new Map<ServerId, Reach>([...this.#reports, [self, this.#ownReach]]))
  }

  #updateConditions(): void {
    const { self, addressToCheck, logger } = this.#options
    const before = this.#conditions.map(({ text }) => text)
    this.#conditions = [...this.#links].flatMap(([id, { failedTransport }]) => {
      const address = failedTransport && addressToCheck(id)
      return address ? linkFailure(self, id, address, failedTransport) : []
    })
    for (const { text } of this.#conditions) if (!before.includes(text)) logger.warn({}, text)
  }
}

function linkFailure(from: ServerId, to: ServerId, at: Address, by: Transport): HealthCondition {
  const pair = `server ${from} cannot reach server ${to} at ${addressText(at)}`
  return {
    code: 'linkFailed',
    text: `${pair} by ${by}, although ${by === 'TCP' ? 'UDP' : 'TCP'} works`,
  }
}

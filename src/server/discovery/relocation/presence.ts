/**
 * Announces this server's address and detects duplicate processes, using notice datagrams.
 *
 * A server whose data directory may be a copy (fingerprint.ts) queries its peers, and does not
 * participate until they or the operator confirm it (confirmation.ts). A server with no leader, or
 * with a stale address in the log, announces its address, because all load balancers may be down.
 */
import { type Address, addressText, type Io, type Timer } from '../../../io/io.ts'
import type { Logger } from '../../../io/logger.ts'
import type { Registration } from '../../../protocol/cluster/balancer.ts'
import type { ServerAddress } from '../../../protocol/cluster/status.ts'
import type { Token } from '../../../protocol/cluster/token.ts'
import type { Settlement } from '../../log/fingerprint.ts'
import type { Duplicates } from '../../peers/duplicates.ts'
import { settledMsOf } from '../../peers/peer-codec.ts'
import type { Here, Inquiry, InquiryResp, Notice, Superseded } from '../../peers/peer-messages.ts'
import type { ServerId } from '../../raft/types.ts'
import { Confirmation, type ConfirmationProgress, type Position } from './confirmation.ts'

/** Number of inquiries per election timeout. */
const ASKS = 6
/** Interval between log messages while waiting for confirmation. */
const REMIND_MS = 30_000
/** Maximum number of announced addresses remembered; more than a cluster has servers. */
const ANNOUNCED_MAX = 64

export interface PresenceOptions {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  /** The command with which the operator confirms a moved directory. */
  readonly moveCommand: string
  readonly self: ServerAddress
  readonly life: string
  readonly protocol: number
  readonly electionTimeoutMs: number
  readonly duplicates: Duplicates
  /** With a token, a copy can become a new member instead (discovery/token/clone-checks.ts). */
  readonly clones?:
    | {
        readonly whyWaiting: string | null
        readonly found: Token['members']
        mayConfirm(id: ServerId): boolean
        adviceInsteadOf(confirmation: string): string
      }
    | undefined
  readonly send: (message: Notice, to: Address) => void
  /** null if this server does not know its group yet. */
  readonly position: () => Position | null
  /** Servers registered with load balancers. */
  readonly registered: () => readonly Registration[]
  /** Confirmation is overdue. Load balancers may know the peers' current addresses. */
  readonly onStillWaiting: () => void
  /** A new process at `address` now owns that server ID; the old process's streams are invalid. */
  readonly onReplaced: (id: ServerId, address: Address) => void
  /** The incarnation `life` is a duplicate and must stop. One of the two is at `address`. */
  readonly onDuplicate: (id: ServerId, life: string, address: Address) => void
  /** Resolves once the confirmations in `duplicates` are durable. */
  readonly remember: () => Promise<void>
  /** A server has announced its address. */
  readonly onAnnounced: (notice: Here | Inquiry) => void
  /** Another process owns this server ID, so this process must exit. */
  readonly onSuperseded: (why: string) => void
}

/** The state with which a confirmed server continues. */
export interface Confirmed extends Settlement {
  readonly term: number
}

interface Waiting {
  readonly why: string
  readonly position: Position
  readonly confirmation: Confirmation
  readonly end: (confirmed: Confirmed | null) => void
}

interface Announcement {
  readonly server: Omit<Registration, 'silentMs'>
  readonly atMs: number
}

export class Presence {
  /** When this server's directory was confirmed; 0 if it never needed confirmation. */
  settledMs = 0
  readonly #options: PresenceOptions
  readonly #announced = new Map<ServerId, Announcement>()
  #waiting: Waiting | null = null
  #timer: Timer | null = null
  #remindAtMs = 0
  /** The reported address of another process with this ID. */
  #otherAt: Address | null = null

  constructor(options: PresenceOptions) {
    this.#options = options
  }

  // ---------------------------------------------------------------- a server that may be a copy

  /**
   * Queries the peers until it is certain that no other process has this server ID.
   * @param why Why the directory may be a copy.
   * @returns null if this process stops first.
   */
  confirm(why: string, position: Position, settledMs: number): Promise<Confirmed | null> {
    const confirmation = new Confirmation(this.#options.self.id, position, settledMs)
    return new Promise((resolve) => {
      const end = (confirmed: Confirmed | null) => {
        this.#waiting = null
        this.#timer?.cancel()
        resolve(confirmed)
      }
      this.#waiting = { why, position, confirmation, end }
      this.#remindAtMs = this.#nowMs + 5 * this.#options.electionTimeoutMs
      this.#ask()
    })
  }

  /** This server's log position and members, while it waits for confirmation. */
  get position(): Position | null {
    return this.#waiting?.position ?? null
  }

  /** Why this server is waiting, as a sentence continuing `this server`; null if it is not. */
  get whyWaiting(): string | null {
    if (!this.#waiting) return null
    const { why, confirmation } = this.#waiting
    const { progress } = confirmation
    const missing = progress.kind === 'asking' ? progress.missing.join(', ') : ''
    const what = missing
      ? `waits until ${missing} confirm${missing.includes(',') ? '' : 's'} that no other process has its id`
      : 'knows no server that could confirm that no other process has its id'
    const { clones, moveCommand } = this.#options
    const advice = `if the original is permanently stopped, stop this server, run ${moveCommand} and start it again`
    return `${clones?.whyWaiting ?? what}, as ${why}; ${clones?.adviceInsteadOf(advice) ?? advice}`
  }

  #ask(): void {
    const waiting = this.#waiting
    if (!waiting) return
    const { io, logger, electionTimeoutMs, self, life, protocol } = this.#options
    this.#timer = io.timers.after(electionTimeoutMs / ASKS, () => this.#ask())
    if (this.#nowMs >= this.#remindAtMs) {
      this.#remindAtMs = this.#nowMs + REMIND_MS
      logger.warn({}, `this server ${this.whyWaiting}`)
      this.#options.onStillWaiting()
    }
    const { id: from, ...address } = self
    const { settledMs } = waiting.confirmation
    for (const [to, addresses] of this.#addressesToAsk(waiting)) {
      const whoAsks = { from, life, protocol, ...address }
      const message: Inquiry = { type: 'inquiry', to, settledMs, ...whoAsks }
      for (const at of addresses) this.#options.send(message, at)
    }
  }

  /** The addresses to query, including others of this ID, where the original may answer. */
  #addressesToAsk({ position, confirmation }: Waiting): Map<ServerId, Address[]> {
    const { self, registered } = this.#options
    const asked = new Map<ServerId, Address[]>()
    const add = (id: ServerId, host: string, port: number) => {
      if (id === self.id && host === self.sip && port === self.sport) return
      const known = asked.get(id) ?? []
      if (known.some((each) => each.host === host && each.port === port)) return
      asked.set(id, [...known, { host, port }])
    }
    for (const { id, sip, sport } of [
      ...position.members,
      ...confirmation.members,
      ...registered(),
      ...(this.#options.clones?.found ?? []),
    ]) {
      add(id, sip, sport)
    }
    if (this.#otherAt) add(self.id, this.#otherAt.host, this.#otherAt.port)
    return asked
  }

  #answered(answer: InquiryResp): void {
    const waiting = this.#waiting
    if (!waiting || answer.life !== this.#options.life) return
    const before = waiting.confirmation.settledMs
    const progress = waiting.confirmation.answered(
      this.#weighed(answer),
      this.#options.io.clock.wallMs(),
    )
    const { settledMs } = waiting.confirmation
    if (progress.kind === 'another') return this.#end(progress)
    if (progress.kind === 'settled') {
      const { term, repairTarget } = progress
      this.settledMs = settledMs // otherwise a notice for superseded processes would stop this one
      return waiting.end({ settledMs, term, repairTarget })
    }
    if (settledMs === before) return
    this.#timer?.cancel()
    this.#ask() // announces the confirmation to all peers immediately
  }

  /** A copy that can become a new member neither exits for its original, nor replaces it needlessly. */
  #weighed(answer: InquiryResp): InquiryResp {
    const { clones } = this.#options
    if (!clones || answer.settledMs > 0) return answer
    const counts = answer.verdict === 'alone' && clones.mayConfirm(answer.from)
    return counts ? answer : { ...answer, verdict: 'listening' }
  }

  #end({ at }: Extract<ConfirmationProgress, { kind: 'another' }>): void {
    const { onSuperseded } = this.#options
    this.#timer?.cancel()
    onSuperseded(this.#whySuperseded(at))
  }

  #whySuperseded(at: string | null): string {
    const { self, directory } = this.#options
    const where = at === null ? '' : `, at ${at}`
    return `another process runs as server ${self.id}${where}: what is in ${directory} is a copy of its data, and can't be used; to add a server, start this one with an empty data directory; keep the copy unless "raftcached log DIR" shows that the running server has its latest writes`
  }

  // ---------------------------------------------------------------- incoming notices

  receive(message: Notice, from: Address): void {
    switch (message.type) {
      case 'here': {
        const { from: id, life, sip, sport } = message
        const greeting = { life, stream: null, settledMs: settledMsOf(message) }
        const { isWelcome, stop } = this.#options.duplicates.greet(id, greeting)
        if (stop) this.#options.onDuplicate(id, stop, { host: sip, port: sport })
        if (isWelcome) this.#recordAddress(message)
        return
      }
      case 'inquiry':
        return this.#answer(message, from)
      case 'inquiryResp':
        return this.#answered(message)
      case 'superseded':
        return this.#leave(message)
    }
  }

  #leave({ life, settledMs, at }: Superseded): void {
    const isLater = settledMs > this.settledMs
    const isThis = life === this.#options.life && settledMs === this.settledMs
    if (!this.#waiting && (isLater || isThis)) this.#options.onSuperseded(this.#whySuperseded(at))
  }

  #answer(message: Inquiry, to: Address): void {
    const { self, life, duplicates, send, onSuperseded, onReplaced } = this.#options
    const { from, settledMs, sip, sport } = message
    const position = this.#waiting?.position ?? this.#options.position()
    if (!position || message.life === life) return
    const resp = {
      type: 'inquiryResp' as const,
      from: self.id,
      to: from,
      life: message.life,
      settledMs,
      knownMs: duplicates.settledMs(from),
      at: null,
      ...position,
    }
    if (from === self.id) {
      if (this.#waiting) return // both processes are asking: the peers decide which was first
      if (settledMs > this.settledMs)
        return onSuperseded(this.#whySuperseded(addressText({ host: sip, port: sport })))
      const at = addressText({ host: self.sip, port: self.sport })
      return send({ ...resp, verdict: 'another', knownMs: this.settledMs, at }, to)
    }
    if (settledMs > 0) {
      if (settledMs < resp.knownMs) return // another process has been confirmed since
      const isNewer = settledMs > resp.knownMs
      duplicates.settled(from, settledMs)
      if (isNewer) {
        onReplaced(from, { host: sip, port: sport })
        this.#recordAddress(message)
      }
      const answer = () => send({ ...resp, verdict: 'alone', knownMs: settledMs }, to)
      this.#options.remember().then(answer, () => {}) // on failure, the sender asks again
      return
    }
    send({ ...resp, verdict: duplicates.asked(from, message.life, this.#nowMs) }, to)
  }

  // ---------------------------------------------------------------- addresses

  announce(members: readonly Pick<ServerAddress, 'id' | 'sip' | 'sport'>[]): void {
    const { self, life, protocol, send } = this.#options
    const { id: from, ...address } = self
    for (const { id: to, sip, sport } of members) {
      if (to === from) continue
      const message: Here = { type: 'here', from, to, life, protocol, ...address }
      send(message, { host: sip, port: sport })
    }
  }

  #recordAddress(notice: Here | Inquiry): void {
    const { from: id, cip, cport, sip, sport, protocol } = notice
    const [oldest] = this.#announced.keys()
    if (oldest !== undefined && this.#announced.size >= ANNOUNCED_MAX)
      this.#announced.delete(oldest)
    this.#announced.delete(id)
    const server = { id, cip, cport, sip, sport, protocol }
    this.#announced.set(id, { server, atMs: this.#nowMs })
    this.#options.onAnnounced(notice)
  }

  /** Merges announced addresses into the registrations; the most recent entry per server wins. */
  withAnnounced(registered: readonly Registration[]): Registration[] {
    const byId = new Map(registered.map((server) => [server.id, server]))
    for (const [id, { server, atMs }] of this.#announced) {
      const silentMs = Math.floor(this.#nowMs - atMs)
      const known = byId.get(id)
      if (!known || silentMs < known.silentMs) byId.set(id, { ...server, silentMs })
    }
    return [...byId.values()]
  }

  get #nowMs(): number {
    return this.#options.io.clock.monotonicMs()
  }

  stop(): void {
    this.#waiting?.end(null)
  }
}

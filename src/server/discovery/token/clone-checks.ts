/**
 * Gathers the answers that clone-rules.ts needs, carries out its verdicts, and answers other copies.
 *
 * The question is a `seek` with a further field, and names no address, so it draws no traffic away from the
 * original.
 */

import { type Address, addressText, type Io, sleep, type Timer } from '../../../io/io.ts'
import { DIRECTORY_HINT } from '../../../options/service-paths.ts'
import { inParts } from '../../../protocol/cluster/parts.ts'
import {
  hasShape,
  isCount,
  isName,
  isPort,
  listOf,
  oneOf,
  orNull,
  parseObject,
  type Shaped,
  shaped,
} from '../../../protocol/cluster/shape.ts'
import { MEMBERS_MAX } from '../../../protocol/cluster/status.ts'
import { peerAddressOf, type Token } from '../../../protocol/cluster/token.ts'
import type { StateMachine } from '../../keystore/state-machine.ts'
import { adviceOnSuperseded } from '../../log/directory-marks.ts'
import { splitFilesIn } from '../../log/split-files.ts'
import type { Config, ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import { SupersededError } from '../../setting-error.ts'
import type { PeerList } from '../peer-list/peer-list.ts'
import type { Position } from '../relocation/confirmation.ts'
import {
  type CopyPlace,
  HOLDINGS,
  type Holdings,
  isInPlace,
  judgeCopy,
  newerLearnerOf,
} from './clone-rules.ts'
import type { SplitGuard } from './split-guard.ts'

const ASK_MS = 100
/** The token is read again at every so many questions, because `join` saves new addresses there. */
const ASKS_PER_READ = 10
/** An answer counts for this many election timeouts, which are also enough for an election. */
const ANSWER_TIMEOUTS = 10
/** How long a sole voter waits to hear that no copy has taken its place. */
const REPLACED_WAIT_MS = 500
const POLL_MS = 5
const ADDRESSES_MAX = 128

const QUESTION = {
  type: oneOf('seek'),
  origin: isName,
  /** `waitedMs` is the time since the first question. */
  copy: shaped({ id: isName, life: isName, waitedMs: isCount }),
}

const ANSWER = {
  type: oneOf('copyResp'),
  /** Echoed from the question. */
  life: isName,
  /** When a directory was last confirmed for the asker's ID (log/fingerprint.ts). */
  settledMs: isCount,
  holdings: shaped(HOLDINGS),
  /** The other copies that have asked recently. Copies at new addresses must confirm each other. */
  askers: listOf(shaped({ host: isName, port: isPort }), MEMBERS_MAX),
}
type Answer = Shaped<typeof ANSWER>

const PLAIN_SEEK = {
  type: oneOf('seek', 'seekResp'),
  cluster: isName,
  leader: orNull(shaped({ sip: isName, sport: isPort })),
}

export interface CloneChecksOptions {
  readonly io: Io
  readonly directory: string
  readonly token: Pick<Token, 'cluster' | 'members'>
  readonly id: ServerId
  readonly self: CopyPlace['self']
  readonly life: string
  /** The address on which the peer port is open. */
  readonly peer: Address
  readonly joinsAsCopy?: boolean | undefined
  readonly peerList?: PeerList | undefined
  readonly readToken?: (() => Promise<Pick<Token, 'members'>>) | undefined
  readonly electionTimeoutMs: number
  readonly clusterId: () => string | null
  readonly replica: () => Replica | null
  readonly guard: () => SplitGuard | null
  readonly settledMsOf: (id: ServerId) => number
  readonly send: (bytes: Buffer, to: Address) => void
  /**
   * The cluster, which has these members, needs neither the copy's data nor its vote. The new member
   * asks these members, because the token of an image may be outdated. Their addresses are on disk only
   * once the leader has sent its log.
   */
  readonly onRedundant: (members: Token['members']) => void
  readonly onFailure: (error: Error) => void
}

export class CloneChecks {
  readonly #options: CloneChecksOptions
  readonly #addresses = new Map<string, Address>()
  readonly #answers = new Map<
    ServerId,
    Answer & { readonly atMs: number; readonly from: Address }
  >()
  #askers: readonly { readonly address: Address; readonly atMs: number }[] = []
  /** null unless this server is a copy that awaits its verdict. */
  #copy: Holdings | null = null
  #startMs = 0
  #isSought = false
  #isListed = false
  #timer: Timer | null = null

  constructor(options: CloneChecksOptions) {
    this.#options = options
  }

  /** @returns false if the datagram is for the token link. */
  receive(text: string, from: Address): boolean {
    const { token, life } = this.#options
    const message = parseObject(text)
    if (hasShape(message, QUESTION) && message.origin === token.cluster) {
      this.#answer(message.copy, from)
      return true
    }
    if (hasShape(message, ANSWER)) {
      if (message.life === life) this.#onAnswer(message, from)
      return true
    }
    if (this.#copy && hasShape(message, PLAIN_SEEK)) this.#onSeek(message, from)
    return false
  }

  // ---------------------------------------------------------------- a copy

  /** Asks until there is a verdict, or until `stop`. */
  start(position: Position, machine: StateMachine): void {
    this.#copy = this.#holdingsOf('copy', position, machine)
    this.#startMs = this.#nowMs
    this.#addAddresses(
      [...this.#options.token.members, ...position.members, ...(machine.config.lost ?? [])].map(
        peerAddressOf,
      ),
    )
    this.#askRegularly()
  }

  /** Whether this member's word that the original is silent may count towards taking the original's ID. */
  mayConfirm(id: ServerId): boolean {
    const answers = this.#recentAnswers
    if (!this.#copy || judgeCopy(this.#copy, answers, this.#place).kind !== 'claim') return false
    return answers.some((answer) => answer.id === id)
  }

  /** Where the other servers have answered from, which may not be where the log has them. */
  get found(): Token['members'] {
    return [...this.#answers]
      .filter(([id]) => id !== this.#options.id)
      .map(([id, { from }]) => ({ id, sip: from.host, sport: from.port }))
  }

  /** What the copy waits for, as a sentence continuing `this server`; null if that is its confirmation. */
  get whyWaiting(): string | null {
    if (this.#copy && isInPlace(this.#copy, this.#copy, this.#place)) return null
    return this.#options.joinsAsCopy
      ? 'joins as a new member once it finds a leader that has all of its data'
      : 'waits for a leader that has all of its data'
  }

  /** @param confirmation How the operator confirms a move. */
  adviceInsteadOf(confirmation: string): string {
    const answers = this.#recentAnswers
    if (answers.length === 0) {
      return `no member answers: run raftcached join with a current token; or, if no cluster runs and ${confirmation.replace(/^if /, '')}`
    }
    const newer = this.#copy && newerLearnerOf(this.#copy, answers)
    return newer
      ? `server ${newer} has later writes: start the original, or if that is lost, run raftcached recover --data DIR on the machine of server ${newer} ${DIRECTORY_HINT}`
      : confirmation
  }

  stop(): void {
    this.#copy = null
    this.#timer?.cancel()
  }

  #askRegularly(count = 1): void {
    this.#timer = this.#options.io.timers.after(ASK_MS, () => this.#askRegularly(count + 1))
    if (count % ASKS_PER_READ === 0) {
      this.#options.readToken?.().then(
        ({ members }) => this.#addAddresses(members.map(peerAddressOf)),
        () => {}, // the reader of the keys reports an unusable file
      )
    }
    if (count % ASKS_PER_READ === 1 && !this.#isListed) this.#lookForOwnName()
    for (const to of this.#addresses.values()) this.#ask(to)
  }

  #lookForOwnName(): void {
    for (const asked of this.#options.peerList?.askEach() ?? []) {
      void asked.then(({ kind }) => {
        this.#isListed ||= kind === 'self'
      })
    }
  }

  #ask(to: Address): void {
    const { token, id, life } = this.#options
    const copy = { id, life, waitedMs: Math.floor(this.#nowMs - this.#startMs) }
    this.#send(
      { type: 'seek', origin: token.cluster, cluster: null, leader: null, isStarting: true, copy },
      to,
    )
  }

  #onAnswer(answer: Answer, from: Address): void {
    const { id, state, members } = answer.holdings
    // A clone's answer must not hide that of its original.
    const isHiding =
      state === 'copy' &&
      this.#recentAnswers.some((each) => each.id === id && each.state !== 'copy')
    if (!isHiding) this.#answers.set(id, { ...answer, from, atMs: this.#nowMs })
    const copy = this.#copy
    if (!copy) return
    this.#addAddresses([...members.map(peerAddressOf), ...answer.askers])
    const verdict = judgeCopy(copy, this.#recentAnswers, this.#place)
    if (verdict.kind === 'claim' || verdict.kind === 'wait') return
    this.stop()
    if (verdict.kind === 'join') this.#options.onRedundant(verdict.leader.members)
    else if (verdict.kind === 'stop') this.#supersede(copy, verdict.leader)
    else this.#stayOut()
  }

  /** It leaves no mark, so that the setting or `raftcached moved` still works afterwards. */
  #stayOut(): void {
    const { id, directory, onFailure } = this.#options
    onFailure(
      new SupersededError(
        `this server's data is a copy, and its original, server ${id}, belongs at another address, so this server stays out of the cluster, and nothing in ${directory} was deleted: to add this machine, run raftcached join with a current token; in an image that is meant to join, set RAFTCACHED_JOIN_AS_COPY=1 (--join-as-copy)`,
      ),
    )
  }

  #onSeek(seek: Shaped<typeof PLAIN_SEEK>, from: Address): void {
    this.#addAddresses(seek.leader ? [from, peerAddressOf(seek.leader)] : [from])
    if (seek.type === 'seek') this.#isSought = true
  }

  #supersede(copy: Holdings, leader: Holdings): void {
    const { io, directory, onFailure } = this.#options
    const why = `this server's data is a copy, and may have writes that the leader, server ${leader.id}, has lost in a recovery or a restore`
    const end = (): void =>
      onFailure(new SupersededError(`${why}: ${adviceOnSuperseded(directory)}`))
    splitFilesIn(io.disk, directory, copy.cluster)
      .superseded.write({ by: leader.cluster, why })
      .then(end, end)
  }

  #addAddresses(addresses: readonly Address[]): void {
    for (const address of addresses)
      if (this.#addresses.size < ADDRESSES_MAX) this.#addresses.set(addressText(address), address)
  }

  get #place(): CopyPlace {
    const { self, peer, joinsAsCopy } = this.#options
    return {
      self,
      isDirect: peer.host === self.sip,
      isListed: this.#isListed,
      isMeantToJoin: joinsAsCopy === true,
      isSought: this.#isSought,
      isOverdue: !this.#isRecent(this.#startMs),
    }
  }

  get #recentAnswers(): Holdings[] {
    return [...this.#answers.values()]
      .filter(({ atMs }) => this.#isRecent(atMs))
      .map(({ holdings }) => holdings)
  }

  #isRecent(atMs: number): boolean {
    return this.#nowMs - atMs < ANSWER_TIMEOUTS * this.#options.electionTimeoutMs
  }

  // ---------------------------------------------------------------- any member

  /**
   * Asks a sole voter's learners whether `raftcached moved` has put a copy in its place. Call it before leading.
   * @param settledMs When this directory was confirmed.
   */
  async isReplaced(config: Config, settledMs: number): Promise<boolean> {
    const { io, id: self } = this.#options
    this.#startMs = this.#nowMs
    for (let polls = 0; this.#nowMs - this.#startMs < REPLACED_WAIT_MS; polls++) {
      const silent = config.members.filter(({ id }) => id !== self && !this.#answers.has(id))
      if (silent.length === 0) break
      if (polls % (ASK_MS / POLL_MS) === 0)
        for (const member of silent) this.#ask(peerAddressOf(member))
      await sleep(io.timers, POLL_MS)
    }
    return [...this.#answers.values()].some((answer) => answer.settledMs > settledMs)
  }

  #answer({ id, life, waitedMs }: Shaped<typeof QUESTION>['copy'], to: Address): void {
    const holdings = this.#copy ?? this.#runningHoldings(waitedMs)
    if (!holdings || life === this.#options.life) return
    if (this.#copy) this.#addAddresses([to])
    const others = this.#askers.filter(
      ({ address, atMs }) => this.#isRecent(atMs) && addressText(address) !== addressText(to),
    )
    this.#askers = [...others, { address: to, atMs: this.#nowMs }].slice(-MEMBERS_MAX)
    const answer: Answer = {
      type: 'copyResp',
      life,
      settledMs: this.#options.settledMsOf(id),
      holdings,
      askers: others.map(({ address }) => address),
    }
    this.#send(answer, to)
  }

  #runningHoldings(waitedMs: number): Holdings | null {
    const replica = this.#options.replica()
    if (!replica) return null
    const { log, config, term } = replica.raft
    // An earlier quorum may have included the directory that has now moved.
    const leads =
      this.#options.guard()?.hasLedWithin(waitedMs) &&
      log.termAt(replica.machine.appliedIndex) === term
    const state = leads ? 'leading' : log.needsRepair ? 'repairing' : 'running'
    return this.#holdingsOf(state, { last: log.last, members: config.members }, replica.machine)
  }

  #holdingsOf(
    state: Holdings['state'],
    { last, members }: Omit<Position, 'term'>,
    { history, config }: StateMachine,
  ): Holdings {
    return {
      id: this.#options.id,
      cluster: this.#options.clusterId() ?? '',
      state,
      last: { term: last.term, index: last.index },
      members: members.map(({ id, voter, sip, sport }) => ({ id, voter, sip, sport })),
      history: history.summary,
      lineage: config.lineage ?? [],
    }
  }

  #send(message: object, to: Address): void {
    for (const datagram of inParts(Buffer.from(JSON.stringify(message))))
      this.#options.send(datagram, to)
  }

  get #nowMs(): number {
    return this.#options.io.clock.monotonicMs()
  }
}

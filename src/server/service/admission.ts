/**
 * Prevents a server started without users from exposing data that requires a login.
 *
 * Each peer hello states which clients its sender admits. A server without users delays reads and
 * writes until other members have responded. It refuses all clients while some member requires a
 * login and none serves anonymous clients. Once serving, it never stops, so that users can be
 * introduced by a rolling restart.
 *
 * A marker file records that the data requires a login. A server with the marker refuses clients
 * until it is started with users or with `--allow-anonymous`, or a member serves anonymous clients.
 * Hellos report the marker too, so that a new server refuses clients even if no member has users.
 */
import type { Users } from '../../auth/users.ts'
import type { Disk, Io, Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { REFUSES_CLIENTS } from '../../protocol/memcached/error-replies.ts'
import type { Admits, LoginPolicy } from '../peers/peer-messages.ts'
import type { ServerId } from '../raft/types.ts'
import type { Replica } from '../replica/replica.ts'
import type { ShardRouter } from '../shards/shards.ts'

const MARKER = 'login-required'
/** Version 0.9.0 has renamed the marker to this when it served the data without a login. */
const DROPPED_MARKER = 'login-dropped'
const TICK_MS = 250
/** How long to wait for members before deciding without them. */
const ANSWER_TICKS = 4
/** How often a leader that refuses clients tries to transfer leadership. */
const TRANSFER_TICKS = 20
/** Exceeds the maximum cluster size. */
const HEARD_MAX = 512

const REFUSED = `${REFUSES_CLIENTS}: it was started without --auth-file, but its data requires a login; restart it with --auth-file, or with --allow-anonymous to accept clients without a login`
const UNDECIDED = 'no leader is known: no other member has answered since this server started'

interface Options {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  readonly users?: Users | undefined
  readonly allowAnonymous?: boolean | undefined
}

/** The server's current membership in its cluster. */
export interface Membership {
  readonly replica: Replica
  readonly shards: () => ShardRouter | null
  /** Asks another server for its hello. */
  readonly greet: (id: ServerId) => void
}

export async function requiresLogin(disk: Disk, directory: string): Promise<boolean> {
  return (await markersIn(disk, directory)).length > 0
}

async function markersIn(disk: Disk, directory: string): Promise<string[]> {
  const names = await disk.list(directory)
  return [MARKER, DROPPED_MARKER].filter((name) => names.includes(name))
}

export class Admission {
  /** Called when `isServing` becomes true or `whyRefused` becomes non-null. */
  onChange = () => {}
  readonly #options: Options
  readonly #heard = new Map<ServerId, LoginPolicy>()
  /** The servers in `#heard` that were members at the last update. */
  #heardMembers: readonly ServerId[] = []
  #isServing: boolean
  /** The markers that exist, or are being written. */
  readonly #markers: Set<string>
  /** Whether the server belonged to a cluster without logins before this start. */
  readonly #wasAnonymous: boolean
  #membership: Membership | null = null
  #timer: Timer | null = null
  #ticks = 0
  /** Ticks since the configuration has included this server, and thus the other members too. */
  #memberTicks = 0
  #hasWarned = false
  #hasLoggedRefusal = false
  #markerWrites: Promise<unknown> = Promise.resolve()

  private constructor(options: Options, markers: readonly string[], hasCluster: boolean) {
    this.#options = options
    this.#markers = new Set(markers)
    this.#wasAnonymous = hasCluster && !this.#isMarked
    this.#isServing = options.users !== undefined || options.allowAnonymous === true
    if (this.#isServing) this.#setMarked(options.users !== undefined)
  }

  /** @param hasCluster Whether the data directory belongs to a cluster already. */
  static async open(options: Options, hasCluster: boolean): Promise<Admission> {
    const markers = await markersIn(options.io.disk, options.directory)
    return new Admission(options, markers, hasCluster)
  }

  /** Until this is true, reads and writes wait. */
  get isServing(): boolean {
    return this.#isServing
  }

  get #isMarked(): boolean {
    return this.#markers.size > 0
  }

  get whyNotServing(): string {
    return this.whyRefused ?? UNDECIDED
  }

  /** Why connections are refused; null if they are accepted. */
  get whyRefused(): string | null {
    if (this.#isServing) return null
    const hasGuardedPeer = this.#heard.values().some(({ isGuarded }) => isGuarded)
    return this.#isMarked || hasGuardedPeer || this.#hasHeard('users') ? REFUSED : null
  }

  /** The fields for this server's hellos. */
  get loginPolicy(): LoginPolicy {
    return { admits: this.#admits, isGuarded: this.#isMarked }
  }

  get #admits(): Admits {
    if (this.#options.users) return 'users'
    return this.#isServing || (this.#wasAnonymous && !this.#isMarked) ? 'anybody' : 'nobody'
  }

  onHello(id: ServerId, { admits = 'anybody', isGuarded }: LoginPolicy): void {
    if (this.#isServing) return this.#warnOfLogin(id, admits)
    const hasRoom = this.#heard.has(id) || this.#heard.size < HEARD_MAX
    if (hasRoom) this.#heard.set(id, { admits, isGuarded })
    this.update()
    if (this.whyRefused !== null) this.onChange()
  }

  join(membership: Membership): void {
    this.#membership = membership
    this.#heardMembers = []
    this.#timer?.cancel()
    this.#tick()
  }

  /** Call when the server leaves its group or stops. Resolves once the marker is written. */
  async leave(): Promise<void> {
    this.#membership = null
    this.#timer?.cancel()
    await this.#markerWrites
  }

  /** Call when the membership may have changed. */
  update(): void {
    if (this.#isServing || !this.#membership) return
    const { shards, greet } = this.#membership
    const { raft } = this.#membership.replica
    const members = raft.config.members.map(({ id }) => id)
    const all = [...members, ...(shards()?.addresses().keys() ?? [])]
    const others = all.filter((id) => id !== raft.id)
    // Forget removed members. Keep other senders: this server's log may not include them yet.
    for (const id of this.#heardMembers) if (!others.includes(id)) this.#heard.delete(id)
    this.#heardMembers = others.filter((id) => this.#heard.has(id))
    const unheard = others.filter((id) => !this.#heard.has(id))
    const mayServe =
      this.#hasHeard('anybody') ||
      (this.whyRefused === null && this.#hasHeardEnough(this.#membership, unheard.length))
    if (!mayServe) return others.forEach(greet)
    this.#isServing = true
    this.#setMarked(false)
    if (this.#hasLoggedRefusal) {
      this.#options.logger.info({}, 'serving clients now: not all other members require a login')
    }
    for (const [id, { admits }] of this.#heard) this.#warnOfLogin(id, admits)
    this.onChange()
  }

  /** Whether enough members have responded to conclude that none requires a login. */
  #hasHeardEnough({ replica: { raft }, shards }: Membership, unheardCount: number): boolean {
    const { members } = raft.config
    if (!members.some(({ id }) => id === raft.id)) return false
    const isLate = this.#memberTicks > ANSWER_TICKS
    if (this.#heard.size > 0) return unheardCount === 0 || isLate
    // Only a sole voter can serve without any response. A bootstrap server awaits a second member.
    if (members.some(({ id, voter }) => voter && id !== raft.id)) return false
    const isAlone = unheardCount === 0 && (shards()?.position.count ?? 1) === 1
    return this.#wasAnonymous
      ? isAlone || isLate || raft.config.growth === 'on'
      : isAlone && raft.isSingleCopy
  }

  #tick(): void {
    this.update()
    if (this.#isServing || !this.#membership) return
    const { raft, admin } = this.#membership.replica
    this.#timer = this.#options.io.timers.after(TICK_MS, () => this.#tick())
    if (raft.config.members.some(({ id }) => id === raft.id)) this.#memberTicks++
    if (++this.#ticks <= ANSWER_TICKS || this.whyRefused === null) return
    if (!this.#hasLoggedRefusal) this.#options.logger.error({}, REFUSED)
    this.#hasLoggedRefusal = true
    this.#setMarked(true)
    if (raft.role !== 'leader' || this.#ticks % TRANSFER_TICKS !== 0) return
    // Load balancers send clients to the leader. But if all servers refuse clients, leadership must
    // not rotate: no leader would last long enough to remove a dead member.
    const nowMs = this.#options.io.clock.monotonicMs()
    const hasSuccessor = raft.config.members.some(({ id, voter }) => {
      const isLive = raft.progressOf(id)?.isLive(nowMs, ANSWER_TICKS * TICK_MS)
      return voter && isLive && this.#heard.get(id)?.admits === 'users'
    })
    if (hasSuccessor) admin.transferLeadershipFrom(raft.id, REFUSES_CLIENTS)
  }

  #hasHeard(admits: Admits): boolean {
    return this.#heard.values().some((policy) => policy.admits === admits)
  }

  #warnOfLogin(id: ServerId, admits: Admits | undefined): void {
    if (admits !== 'users' || this.#options.users || this.#hasWarned) return
    this.#hasWarned = true
    this.#options.logger.warn(
      {},
      `server ${id} requires a login, but this server allows anonymous access to all keys: to turn the login off, restart that server without --auth-file too; to keep the login, give this server that option`,
    )
  }

  #setMarked(isMarked: boolean): void {
    if (isMarked === this.#isMarked) return
    const { io, directory } = this.#options
    if (isMarked) {
      this.#markers.add(MARKER)
      return this.#writeMarker(MARKER, () => replaceFile(io.disk, directory, MARKER, []))
    }
    for (const name of this.#markers) this.#writeMarker(name, (path) => io.disk.remove(path))
    this.#markers.clear()
  }

  /** A full disk must not keep a server from starting, so a failure is only logged. */
  #writeMarker(name: string, write: (path: string) => Promise<unknown>): void {
    const { logger, directory } = this.#options
    const path = `${directory}/${name}`
    this.#markerWrites = this.#markerWrites
      .then(() => write(path))
      .catch((error) => logger.warn({}, `${path} could not be updated: ${error.message}`))
  }
}

/** Gathers this server's side for split-rules.ts, keeps it on disk, and carries out the verdicts. */
import { type Address, addressText, type Io } from '../../../io/io.ts'
import { epochOf } from '../../../protocol/cluster/cluster-id.ts'
import { MEMBERS_MAX } from '../../../protocol/cluster/status.ts'
import { peerAddressOf } from '../../../protocol/cluster/token.ts'
import { adviceOnSuperseded, REJOIN_ADVICE } from '../../log/directory-marks.ts'
import {
  FORMER_MAX,
  type LoneRecovery,
  type RecoveryRecord,
  type SplitFiles,
  splitFilesIn,
} from '../../log/split-files.ts'
import { quorumValue, voterCount, voterIds } from '../../raft/config.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import { SupersededError } from '../../setting-error.ts'
import { MajorityPeriods } from './majority-periods.ts'
import { isRival, judgeSplit, type Side, type Standing, type StopReason } from './split-rules.ts'

/** Before it dismisses an old member, a recovered server gives the others this long to object. */
const OBJECTION_MS = 1_000
/** A verdict of `wait` lasts this long unless it is repeated, which happens every second. */
const WAIT_MS = 2_500
/** Only a member that is missing can have been recovered, so otherwise the disk may stay idle. */
const SAVE_MS = { incomplete: 500, complete: 600_000 } as const
/** A leader counts as confirmed if a quorum has answered within this time. */
const CONFIRMED_MS = 500
/** A superseded server exits after this time, even if its disk has not completed the record. */
const RECORD_MS = 10_000

export interface SplitGuardOptions {
  readonly io: Io
  readonly directory: string
  readonly cluster: string
  readonly replica: Replica
  /** Whether nothing has arrived from this member lately. */
  readonly isSilent: (id: ServerId) => boolean
  /** From now on, the server must answer no client and no peer. */
  readonly onHalt: () => void
  readonly onFailure: (error: SupersededError) => void
}

export class SplitGuard {
  isHalted = false
  readonly #options: SplitGuardOptions
  readonly #files: SplitFiles
  readonly #periods: MajorityPeriods
  #periodsSavedMs = 0
  #isSavingPeriods = false
  /** The server judges by its latest record, but reports a decision only once it is written. */
  #recovery: RecoveryRecord
  #reported: LoneRecovery | null
  #isRecoveryUnsaved = false
  /** When old members first and last gave a reason to be dismissed, without a pause. */
  #dismissible = { firstMs: 0, lastMs: Number.NEGATIVE_INFINITY }
  #waitsUntilMs = Number.NEGATIVE_INFINITY

  private constructor(
    options: SplitGuardOptions,
    files: SplitFiles,
    periods: MajorityPeriods,
    recovery: RecoveryRecord,
  ) {
    this.#options = options
    this.#files = files
    this.#periods = periods
    this.#recovery = recovery
    this.#reported = recovery.lone
  }

  static async open(options: SplitGuardOptions): Promise<SplitGuard> {
    const files = splitFilesIn(options.io.disk, options.directory, options.cluster)
    const periods = new MajorityPeriods((await files.majority.read())?.periods)
    const recovery = (await files.recovery.read()) ?? { former: [], lone: unrecorded(options) }
    return new SplitGuard(options, files, periods, recovery)
  }

  get #nowMs(): number {
    return this.#options.io.clock.monotonicMs()
  }

  get formerMembers(): readonly Address[] {
    return this.#recovery.former
  }

  /** Whether a recovered server is about to decide whether this server may go on. */
  get isWaiting(): boolean {
    return this.#nowMs < this.#waitsUntilMs
  }

  /** @param asker The server to answer. @returns null if this server has no data. */
  standing(asker?: Standing | null): Standing | null {
    const { raft, machine } = this.#options.replica
    const { id, config, log, isVoter, logTimeMs } = raft
    if (config.members.length === 0) return null
    const isSoleVoter = isVoter && voterCount(config) === 1 && !log.needsRepair
    return {
      id,
      nowMs: Math.floor(logTimeMs),
      members: config.members.map(peerAddressOf),
      voters: voterIds(machine.config),
      lineage: machine.config.lineage ?? [],
      appliedMs: Math.floor(machine.timeMs),
      soleLineage: isSoleVoter ? (config.lineage ?? []) : null,
      leads: this.hasLedWithin(CONFIRMED_MS),
      recovery: this.#reported,
      hadMajority: asker ? this.#hadMajority(asker) : null,
    }
  }

  /** Whether this server is a confirmed leader, and a quorum has answered it within this time. */
  hasLedWithin(ms: number): boolean {
    const { role } = this.#options.replica.raft
    return role === 'leader' && this.#nowMs - this.#confirmedAtMs < Math.min(ms, CONFIRMED_MS)
  }

  #hadMajority({ recovery, nowMs: reportedMs }: Standing): boolean | null {
    if (!recovery) return null
    const { io, replica } = this.#options
    const own = { nowMs: replica.raft.logTimeMs, uptimeMs: io.clock.passedMs() }
    return this.#periods.includesRecovery({ recoveredMs: recovery.timeMs, reportedMs, ...own })
  }

  /** @param where The other server's address. */
  meet(other: Side, where: string, isStarting: boolean): void {
    const { cluster, replica } = this.#options
    const reported = this.standing(other.standing)
    if (!reported || this.isHalted) return
    const standing = { ...reported, recovery: this.#recovery.lone }
    const hasLeader = replica.raft.leaderId !== null
    const own = { cluster, isStarting, hasLeader, standing }
    if (isRival(own, other)) this.#addFormer(other.standing?.members ?? [])
    const verdict = judgeSplit(own, other)
    switch (verdict) {
      case 'continue':
        return
      case 'wait':
        this.#waitsUntilMs = this.#nowMs + WAIT_MS
        return
      case 'dismiss':
        return other.standing && this.#maybeDismiss(other.standing.id)
      case 'needless':
        this.#halt()
        return this.#options.onFailure(new SupersededError(describeStop(verdict, where)))
      default:
        return this.supersede(describeStop(verdict, where), other.cluster)
    }
  }

  /** Records that the data must not be served again, and then ends the server. */
  supersede(why: string, by = this.#options.cluster): void {
    if (this.isHalted) return
    this.#halt()
    const { io, directory, onFailure } = this.#options
    const end = (): void => {
      late.cancel()
      onFailure(new SupersededError(`${why}: ${adviceOnSuperseded(directory)}`))
    }
    const late = io.timers.after(RECORD_MS, end)
    const { superseded } = this.#files
    superseded
      .write({ by, why })
      .catch(() => superseded.write(null))
      .then(end, end)
  }

  #halt(): void {
    this.isHalted = true
    this.#options.onHalt()
  }

  // ---------------------------------------------------------------- a recovered server

  /** Call it before the first client is served. */
  async markServing(): Promise<void> {
    const { lone } = this.#recovery
    if (lone && !lone.hasServed) await this.#saveRecovery({ ...lone, hasServed: true })
  }

  /** The other side may have gained members. Those would go on, once the known members have stopped. */
  #addFormer(members: readonly Address[]): void {
    const { former, lone } = this.#recovery
    const known = former.map(addressText)
    const added = members.filter((address) => !known.includes(addressText(address)))
    if (added.length === 0) return
    this.#recovery = { former: [...added, ...former].slice(0, FORMER_MAX), lone }
    void this.#saveRecovery(lone)
  }

  #maybeDismiss(id: ServerId): void {
    const nowMs = this.#nowMs
    const isNew = nowMs - this.#dismissible.lastMs > 3 * OBJECTION_MS
    this.#dismissible = { firstMs: isNew ? nowMs : this.#dismissible.firstMs, lastMs: nowMs }
    const { lone } = this.#recovery
    if (!lone || nowMs - this.#dismissible.firstMs < OBJECTION_MS) return
    const dismissed = [...lone.dismissed, id]
    void this.#saveRecovery(dismissed.length > MEMBERS_MAX ? null : { ...lone, dismissed })
  }

  /** A full disk must not leave two clusters, so a failed write only causes another attempt. */
  async #saveRecovery(lone: LoneRecovery | null): Promise<void> {
    this.#recovery = { ...this.#recovery, lone }
    this.#isRecoveryUnsaved = false
    await this.#files.recovery.write(this.#recovery).catch(() => {
      this.#isRecoveryUnsaved = true
    })
    this.#reported = lone
  }

  // ---------------------------------------------------------------- observations

  /** Call it at least once a second, after each change of the leader, and before `meet`. */
  observe(): void {
    if (this.isHalted) return
    const { io, replica } = this.#options
    replica.raft.accountForPause(io.clock.passedMs())
    const { config, leaderId } = replica.raft
    const { lone } = this.#recovery
    if (lone && config.members.length > 1) void this.#saveRecovery(null)
    else if (this.#isRecoveryUnsaved) void this.#saveRecovery(lone)
    if (leaderId !== null && voterCount(config) > 1) this.#addPeriod()
    const saveMs = SAVE_MS[this.#isAnyMissing ? 'incomplete' : 'complete']
    if (this.#periods.lastMs - this.#periodsSavedMs >= saveMs && !this.#isSavingPeriods)
      void this.#savePeriods()
  }

  #addPeriod(): void {
    const ageMs = this.#nowMs - this.#confirmedAtMs
    this.#periods.add(Math.floor(this.#options.replica.raft.logTimeMs - ageMs))
  }

  /** When this leader last heard from a quorum, or this follower from its leader. */
  get #confirmedAtMs(): number {
    const { raft } = this.#options.replica
    if (raft.role !== 'leader') return raft.ledAtMs
    return quorumValue(raft.config, (id) => raft.progressOf(id)?.contactMs ?? this.#nowMs)
  }

  get #isAnyMissing(): boolean {
    const { replica, isSilent } = this.#options
    const { id: self, config } = replica.raft
    return config.lost !== undefined || config.members.some(({ id }) => id !== self && isSilent(id))
  }

  /** After a failure, the next write includes the same periods. */
  async #savePeriods(): Promise<void> {
    this.#periodsSavedMs = this.#periods.lastMs
    this.#isSavingPeriods = true
    await this.#files.majority.write({ periods: this.#periods.all }).catch(() => {})
    this.#isSavingPeriods = false
  }

  async close(): Promise<void> {
    if (this.#periods.lastMs > this.#periodsSavedMs) await this.#savePeriods()
    const { recovery, majority, superseded } = this.#files
    for (const file of [recovery, majority, superseded]) await file.settled()
  }
}

/** A version before protocol 15 records no recovery, so its server may have been refused and never served. */
function unrecorded({ cluster, replica: { raft } }: SplitGuardOptions): LoneRecovery | null {
  if (!cluster.endsWith(`-${raft.id}`) || raft.config.members.length > 1) return null
  return { timeMs: 0, replacedEpoch: epochOf(cluster) - 1, hasServed: false, dismissed: [] }
}

function describeStop(reason: StopReason, where: string): string {
  switch (reason) {
    case 'needless':
      return `this server was recovered, but ${where} is serving the cluster, or was at that time: to keep the cluster's data, ${REJOIN_ADVICE}; to replace it with this server's, stop the other machines, repeat the recovery, and start this server again`
    case 'mistaken':
      return `this server was recovered while the cluster at ${where} still had its majority, so that cluster's data prevails`
    case 'outdated':
      return `the cluster has been recovered at ${where} without this server, whose data is outdated`
    case 'restored':
      return `this server's data is outdated, as after a restore from an old image, because ${where} knows of a later change of the members`
  }
}

/**
 * Selects the events that `raftcached up` prints, from its members' logs and the cluster status:
 * leader changes, warnings, unresponsive servers, and the return to health. Pure.
 */

import { isMember } from '../../../src/admin/observed-shard.ts'
import type { ClusterStatus } from '../../../src/protocol/cluster/status.ts'

/** pino's level for warnings. */
const WARN = 40
const CHARACTERS_MAX = 240
/** Failed checks in a row before a server is reported. A restart, reported already, fails fewer. */
const FAILED_CHECKS_MAX = 5

export interface ClusterEventsOptions {
  readonly say: (text: string) => void
  readonly monotonicMs: () => number
}

interface LogLine {
  readonly level: number
  readonly msg: string
  readonly term?: number
  readonly role?: string
  /** The leader's ID, in lines that have `role`; null if the member knows none. */
  readonly leader?: string | null
  /** Absent in an unsharded cluster. */
  readonly shard?: number
  /** Set in progress reports during startup. */
  readonly isStarting?: boolean
}

/** A shard's leader, according to the members' logs. */
interface Leadership {
  /** Undefined in an unsharded cluster. */
  readonly shard: number | undefined
  leader: string | null
  term: number
  /** When the shard lost its leader. */
  leaderlessMs: number | null
}

export class ClusterEvents {
  readonly #options: ClusterEventsOptions
  #isReady = false
  #isTroubled = false
  readonly #leaderships = new Map<number | undefined, Leadership>()
  /** Members whose process has exited. Other servers may briefly still consider them alive. */
  readonly #ended = new Set<string>()
  /** Members that follow a leader. */
  readonly #followers = new Set<string>()
  /** The last line that was reported for each member, so that it is not repeated. */
  readonly #warnings = new Map<string, string>()
  /** The number of consecutive checks that each server has failed. */
  readonly #failedChecks = new Map<string, number>()

  constructor(options: ClusterEventsOptions) {
    this.#options = options
  }

  /** Whether a problem has been reported, and the return to health has not. */
  get hasProblem(): boolean {
    return this.#isTroubled
  }

  /** Call it after the members are printed. Leader changes are reported from then on. */
  becomeReady(isComplete = true): void {
    this.#isReady = true
    this.#isTroubled = !isComplete
  }

  /** Reports a problem with a process. */
  reportProblem(text: string): void {
    this.#isTroubled = true
    this.#options.say(text)
  }

  /** @param text A line of the member's log, or plain text if it could not start. */
  handleLine(member: string, text: string): void {
    const line = readLogLine(text)
    if (!line) return this.#handleText(member, text)
    if (line.role !== undefined) this.#handleRole(member, line)
    const isProgress = !this.#isReady && line.isStarting
    if (line.level < WARN && !isProgress) return
    if (this.#warnings.get(member) === line.msg) return
    this.#warnings.set(member, line.msg)
    if (line.level >= WARN) this.#isTroubled = true
    this.#options.say(shortened(`${member}: ${line.msg}`))
  }

  /** The member's process has started and loaded its data. */
  handleStart(member: string): void {
    this.#ended.delete(member)
  }

  handleEnd(member: string): void {
    this.#ended.add(member)
    this.#followers.delete(member)
    for (const leadership of this.#leaderships.values()) this.#loseLeader(leadership, member)
  }

  /**
   * @param status The load balancer's reply to a check; null if there was none.
   * @param isWell Whether the check found no problems.
   */
  handleStatus(status: ClusterStatus | null, isWell: boolean): void {
    const { say } = this.#options
    for (const { id, alive, cport } of status?.members.filter(isMember) ?? []) {
      const failures = alive === false ? (this.#failedChecks.get(id) ?? 0) + 1 : 0
      this.#failedChecks.set(id, failures)
      if (failures !== FAILED_CHECKS_MAX) continue
      this.#isTroubled = true
      say(`srv-${cport} does not answer`)
    }
    if (!isWell || this.#ended.size > 0 || !this.#isTroubled) return
    this.#isTroubled = false
    this.#warnings.clear()
    say('all is well again: every server is running')
  }

  #handleText(member: string, text: string): void {
    // The indented lines of a stack trace are only in the log file.
    if (/^\s*$|^\s/.test(text)) return
    this.#isTroubled = true
    this.#options.say(shortened(`${member}: ${text.replace(/^raftcached \w+: /, '')}`))
  }

  #handleRole(member: string, { role, shard, term = 0, leader }: LogLine): void {
    const leadership = this.#leadershipOf(shard)
    if (role === 'leader') return this.#handleLeader(leadership, member, term)
    this.#loseLeader(leadership, member)
    if (leader) {
      this.#followers.add(member)
      // The member follows the same leader again: only this member had lost it.
      if (term === leadership.term && leadership.leader !== null) leadership.leaderlessMs = null
    } else if (this.#followers.delete(member)) {
      leadership.leaderlessMs ??= this.#options.monotonicMs()
    }
  }

  #leadershipOf(shard: number | undefined): Leadership {
    const known = this.#leaderships.get(shard)
    if (known) return known
    const leadership = { shard, leader: null, term: 0, leaderlessMs: null }
    this.#leaderships.set(shard, leadership)
    return leadership
  }

  #handleLeader(leadership: Leadership, member: string, term: number): void {
    if (term <= leadership.term) return
    const { shard, leader, leaderlessMs: sinceMs } = leadership
    const isChange = this.#isReady && member !== leader
    Object.assign(leadership, { leader: member, term, leaderlessMs: null })
    this.#followers.delete(member)
    if (!isChange) return
    this.#isTroubled = true
    const ms = sinceMs === null ? null : Math.round(this.#options.monotonicMs() - sinceMs)
    const what = shard === undefined ? 'leads' : `leads shard ${shard}`
    this.#options.say(
      `${member} ${what} now${ms === null ? '' : `, after ${ms} ms without a leader`}`,
    )
  }

  /** Records that the shard has no leader, if `member` was its leader. */
  #loseLeader(leadership: Leadership, member: string): void {
    if (member !== leadership.leader) return
    leadership.leader = null
    leadership.leaderlessMs ??= this.#options.monotonicMs()
  }
}

function readLogLine(text: string): LogLine | null {
  try {
    const line = JSON.parse(text)
    return typeof line?.level === 'number' && typeof line.msg === 'string' ? line : null
  } catch {
    return null
  }
}

function shortened(text: string): string {
  return text.length <= CHARACTERS_MAX ? text : `${text.slice(0, CHARACTERS_MAX - 1)}…`
}

/**
 * Selects the events that `store up` prints about its cluster. Pure.
 *
 * In: the lines that members log, and the cluster's status from time to time. Out: calls of `say`
 * with one line for each event that matters: a new leader, and how long there was none; a member's
 * warning; a server that does not answer; and that everything is well again.
 */

import { isMember } from '../../../src/admin/observed-shard.ts'
import type { ClusterStatus } from '../../../src/protocol/cluster/status.ts'

/** The level of warnings in the log's lines. */
const WARN = 40
const CHARACTERS_MAX = 240
/**
 * A server is reported as silent after this many checks in a row. One that is started again is
 * silent for a moment, and was already reported when it ended.
 */
const SILENT_LOOKS = 5

export interface ClusterNewsOptions {
  readonly say: (text: string) => void
  readonly monotonicMs: () => number
}

interface LogLine {
  readonly level: number
  readonly msg: string
  readonly term?: number
  readonly role?: string
  /** Of the member; absent if there is one. */
  readonly shard?: number
}

/** Who leads a shard, as far as the members log it. */
interface Leadership {
  /** Absent if there is one. */
  readonly shard: number | undefined
  leader: string | null
  term: number
  /** Since when there is no leader. */
  leaderlessMs: number | null
}

export class ClusterNews {
  readonly #options: ClusterNewsOptions
  #isReady = false
  #isTroubled = false
  readonly #leaderships = new Map<number | undefined, Leadership>()
  /** Members whose process has ended. Other servers may take them for alive for a moment. */
  readonly #ended = new Set<string>()
  /** Members that follow a leader. */
  readonly #followers = new Set<string>()
  /** The last line that was reported for each member, so that it is not repeated. */
  readonly #warnings = new Map<string, string>()
  /** In how many checks in a row each server did not answer. */
  readonly #silentLooks = new Map<string, number>()

  constructor(options: ClusterNewsOptions) {
    this.#options = options
  }

  /** Whether a problem was reported and the end of all problems was not. */
  get isTroubled(): boolean {
    return this.#isTroubled
  }

  /** Called when the members were shown. From now on a new leader is reported. */
  becomeReady(isComplete = true): void {
    this.#isReady = true
    this.#isTroubled = !isComplete
  }

  /** Reports a problem with a process. */
  tell(text: string): void {
    this.#isTroubled = true
    this.#options.say(text)
  }

  /**
   * Takes a line that a member printed.
   * @param text A line of its log, or plain text if it could not start.
   */
  hear(member: string, text: string): void {
    const line = readLogLine(text)
    if (!line) return this.#hearText(member, text)
    if (line.role !== undefined) this.#hearRole(member, line)
    const isProgress = !this.#isReady && line.msg.startsWith('starting: ')
    if (line.level < WARN && !isProgress) return
    if (this.#warnings.get(member) === line.msg) return
    this.#warnings.set(member, line.msg)
    if (line.level >= WARN) this.#isTroubled = true
    this.#options.say(shortened(`${member}: ${line.msg}`))
  }

  /** The member has a process, which has read its data. */
  handleStart(member: string): void {
    this.#ended.delete(member)
  }

  handleEnd(member: string): void {
    this.#ended.add(member)
    this.#followers.delete(member)
    for (const leadership of this.#leaderships.values()) this.#loseLeader(leadership, member)
  }

  /**
   * Takes the result of a check.
   * @param status The load balancer's answer; null if there was none.
   * @param isWell Whether a check has found that no problem is left.
   */
  see(status: ClusterStatus | null, isWell: boolean): void {
    const { say } = this.#options
    for (const { id, alive, cport } of status?.members.filter(isMember) ?? []) {
      const looks = alive === false ? (this.#silentLooks.get(id) ?? 0) + 1 : 0
      this.#silentLooks.set(id, looks)
      if (looks !== SILENT_LOOKS) continue
      this.#isTroubled = true
      say(`srv-${cport} does not answer`)
    }
    if (!isWell || this.#ended.size > 0 || !this.#isTroubled) return
    this.#isTroubled = false
    this.#warnings.clear()
    const leaders = [...this.#leaderships.values()].map(({ leader }) => leader ?? 'a server')
    const who =
      leaders.length > 1 ? `${leaders.join(', ')} lead` : `${leaders[0] ?? 'a server'} leads`
    say(`all is well again: ${who}, and all others follow`)
  }

  #hearText(member: string, text: string): void {
    // The indented lines of a stack trace are only in the log file.
    if (/^\s*$|^\s/.test(text)) return
    this.#isTroubled = true
    this.#options.say(shortened(`${member}: ${text.replace(/^store \w+: /, '')}`))
  }

  #hearRole(member: string, { role, shard, term = 0, msg }: LogLine): void {
    const leadership = this.#leadershipOf(shard)
    if (role === 'leader') return this.#handleLeader(leadership, member, term)
    this.#loseLeader(leadership, member)
    if (msg !== 'follows nobody') {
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
    const isNews = this.#isReady && member !== leader
    Object.assign(leadership, { leader: member, term, leaderlessMs: null })
    this.#followers.delete(member)
    if (!isNews) return
    this.#isTroubled = true
    const ms = sinceMs === null ? null : Math.round(this.#options.monotonicMs() - sinceMs)
    const what = shard === undefined ? 'leads' : `leads shard ${shard}`
    this.#options.say(
      `${member} ${what} now${ms === null ? '' : `, after ${ms} ms without a leader`}`,
    )
  }

  /** @param member Who leads no more, if it did. */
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

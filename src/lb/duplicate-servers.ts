/**
 * Detects processes that share a server ID, and decides which one runs on a copy of the data. Pure.
 *
 * Reports from two incarnations prove nothing: after a restart, the old process's datagrams may
 * arrive late, duplicated or reordered. Instead, load balancers send each process the IDs of the
 * other incarnations, and the process echoes them. A can echo B only if A was running after B
 * started, and vice versa. Two processes that echo each other therefore ran concurrently, which the
 * lock on a single directory prevents.
 *
 * The process with the shorter uptime is the copy. Uptime restarts after a machine is suspended,
 * because the other process has the data that the suspended one missed.
 */
import type { Address } from '../io/io.ts'
import { INCARNATIONS_MAX, type Report } from '../protocol/cluster/balancer.ts'

/** One process. `name` is its incarnation ID, which reports serialize as `life`. */
export interface Incarnation {
  readonly name: string
  readonly from: Address
  readonly report: Report
  readonly heardMs: number
  readonly sinceMs: number
  /** The process whose data this one has copied; null if it is not a copy. */
  readonly copyOf: Incarnation | null
}

export class DuplicateServers {
  readonly #incarnations = new Map<string, Incarnation>()
  readonly #forgetMs: number

  /** @param forgetMs How long an unresponsive process is remembered. */
  constructor(forgetMs: number) {
    this.#forgetMs = forgetMs
  }

  /** Records a report. @returns its sender; null if that version reports no incarnation ID. */
  record(nowMs: number, report: Report, from: Address): Incarnation | null {
    for (const [name, { heardMs }] of this.#incarnations) {
      if (nowMs - heardMs > this.#forgetMs) this.#incarnations.delete(name)
    }
    const { life: name, runsMs = 0 } = report
    if (name === undefined) return null
    const known = this.#incarnations.get(name)
    if (!known && this.#incarnations.size >= INCARNATIONS_MAX) return null
    const sinceMs = nowMs - runsMs
    const heard = { name, from, report, heardMs: nowMs, sinceMs, copyOf: known?.copyOf ?? null }
    this.#incarnations.set(name, heard)
    for (const other of this.#incarnations.values()) {
      if (heard.copyOf || other.copyOf || !ranConcurrently(heard, other)) continue
      const [first, second] = isLater(heard, other) ? [other, heard] : [heard, other]
      this.#incarnations.set(second.name, { ...second, copyOf: first })
      if (second === heard) break
    }
    return this.#incarnations.get(name) ?? null
  }

  /** The other incarnation IDs, to send to this process; undefined if there are none. */
  othersOf(name: string | undefined): string[] | undefined {
    const others = [...this.#incarnations.keys()].filter((other) => other !== name)
    return name === undefined || others.length === 0 ? undefined : others
  }

  /** A process that runs on a copy of the data and has reported recently, if any. */
  copy(nowMs: number): Incarnation | null {
    const copies = [...this.#incarnations.values()].filter(
      ({ copyOf, heardMs }) => copyOf && nowMs - heardMs <= this.#forgetMs,
    )
    return copies[0] ?? null
  }
}

/** Whether the two processes report each other. */
function ranConcurrently(a: Incarnation, b: Incarnation): boolean {
  const echoes = (one: Incarnation, other: Incarnation) =>
    one.report.others?.includes(other.name) ?? false
  return a !== b && echoes(a, b) && echoes(b, a)
}

function isLater(a: Incarnation, b: Incarnation): boolean {
  return a.sinceMs === b.sinceMs ? a.name > b.name : a.sinceMs > b.sinceMs
}

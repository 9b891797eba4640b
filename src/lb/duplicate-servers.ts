/**
 * Finds processes that run with the same server id, and which of them uses a copy of the data
 * directory.
 *
 * Pure. In: reports. A server that was restarted is a new process too, and datagrams of the old one
 * may still arrive late, twice and out of order. So it proves nothing that two processes were
 * heard. Instead, load balancers tell each process about the others, and it reports whom it was
 * told about. A can report B only if A still ran after B had started, and the other way round. Two
 * that report each other therefore ran at the same time, which the lock of a single directory does
 * not allow.
 *
 * The process that has run for the shorter time came later, and is the copy. After its machine was
 * suspended a process counts its time anew, because the other one has the data that it missed.
 */
import type { Address } from '../io/io.ts'
import { LIVES_MAX, type Report } from '../protocol/cluster/balancer.ts'

/** One process; its `name` is the `life` in its reports. */
export interface Life {
  readonly name: string
  readonly from: Address
  readonly report: Report
  readonly heardMs: number
  readonly sinceMs: number
  /** The process whose data this one has a copy of; null if it is no copy. */
  readonly copyOf: Life | null
}

export class DuplicateServers {
  readonly #lives = new Map<string, Life>()
  readonly #forgetMs: number

  /** @param forgetMs A process that is silent for longer is forgotten. */
  constructor(forgetMs: number) {
    this.#forgetMs = forgetMs
  }

  /**
   * Takes a report.
   * @returns the process that sent it; null if its version does not report `life`.
   */
  hear(nowMs: number, report: Report, from: Address): Life | null {
    for (const [name, { heardMs }] of this.#lives) {
      if (nowMs - heardMs > this.#forgetMs) this.#lives.delete(name)
    }
    const { life: name, runsMs = 0 } = report
    if (name === undefined) return null
    const known = this.#lives.get(name)
    if (!known && this.#lives.size >= LIVES_MAX) return null
    const sinceMs = nowMs - runsMs
    const heard = { name, from, report, heardMs: nowMs, sinceMs, copyOf: known?.copyOf ?? null }
    this.#lives.set(name, heard)
    for (const other of this.#lives.values()) {
      if (heard.copyOf || other.copyOf || !areBoth(heard, other)) continue
      const [first, second] = isLater(heard, other) ? [other, heard] : [heard, other]
      this.#lives.set(second.name, { ...second, copyOf: first })
      if (second === heard) break
    }
    return this.#lives.get(name) ?? null
  }

  /** The names of the other processes, to be told to this one; undefined if there are none. */
  othersOf(name: string | undefined): string[] | undefined {
    const others = [...this.#lives.keys()].filter((other) => other !== name)
    return name === undefined || others.length === 0 ? undefined : others
  }

  /** A process that runs on a copy of the data and was heard lately, if there is one. */
  copy(nowMs: number): Life | null {
    const copies = [...this.#lives.values()].filter(
      ({ copyOf, heardMs }) => copyOf && nowMs - heardMs <= this.#forgetMs,
    )
    return copies[0] ?? null
  }
}

/** Whether the two processes report each other. */
function areBoth(a: Life, b: Life): boolean {
  const says = (one: Life, other: Life) => one.report.others?.includes(other.name) ?? false
  return a !== b && says(a, b) && says(b, a)
}

function isLater(a: Life, b: Life): boolean {
  return a.sinceMs === b.sinceMs ? a.name > b.name : a.sinceMs > b.sinceMs
}

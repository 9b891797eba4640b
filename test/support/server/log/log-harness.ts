/**
 * A log on an in-memory disk, checked against a model.
 *
 * The model is a state (a base entry and the entries after it) and the list of appends and resets
 * since the log was opened. After a crash, the log must hold that state plus a prefix of the list
 * that includes every change reported stable. Entries covered by a keystore file may be missing.
 *
 * Corruption may destroy more, provided that the log reports a repair target. `heal` restores the
 * missing entries as a leader would.
 */
import { expect } from 'vitest'
import { LogStore, type LogSummary } from '../../../../src/server/log/log-store.ts'
import { type LogEntry, RecordWriter } from '../../../../src/server/log/record.ts'
import { isUpToDate, NO_ENTRY, TermRuns } from '../../../../src/server/raft/term-runs.ts'
import type { Config, EntryId } from '../../../../src/server/raft/types.ts'
import { ManualTimers, settle } from '../../io/manual-timers.ts'
import { MemoryDisk } from '../../io/memory-disk.ts'
import { seededRandom } from '../../random.ts'

export const CLUSTER = 'cluster-1'
export const DIRECTORY = 'data/groups/0/log'
export const START_MS = 1_700_000_000_000

export function segmentPath(sequence: number): string {
  return `${DIRECTORY}/${String(sequence).padStart(12, '0')}.log`
}

/** The contents of a log: the entries after `base`. */
interface State {
  readonly base: EntryId
  readonly entries: readonly LogEntry[]
}

type Change = LogEntry | { readonly resetTo: EntryId }

export class LogHarness {
  disk: MemoryDisk
  timers = new ManualTimers()
  /** The summary of the open log. */
  summary: LogSummary = NOTHING
  failures: Error[] = []
  /** Calls of `onStable`, over all openings. */
  readonly reports: EntryId[] = []
  readonly segmentBytes: number | undefined
  /** The last entry that the keystore file covers, and whether that file is a new snapshot. */
  covered: EntryId = NO_ENTRY
  #isCoveredBySnapshot = false
  readonly #writer = new RecordWriter(CLUSTER)
  #log: LogStore | null = null
  #state: State = { base: NO_ENTRY, entries: [] }
  #changes: Change[] = []
  #stableCount = 0
  #term = 1
  #createdCount = 0
  /** The newest commit index ever set: nothing up to it is superseded. */
  #commitIndex = 0

  constructor(disk = new MemoryDisk({ random: seededRandom(1) }), segmentBytes?: number) {
    this.disk = disk
    this.segmentBytes = segmentBytes
  }

  get log(): LogStore {
    if (!this.#log) throw new Error('the log is not open')
    return this.#log
  }

  get #whole(): State {
    return after(this.#state, this.#changes)
  }

  get #stable(): State {
    return after(this.#state, this.#changes.slice(0, this.#stableCount))
  }

  /** The entries after the base, once all appends are written. */
  get entries(): readonly LogEntry[] {
    return this.#whole.entries
  }

  /** Includes entries that are not yet written. */
  get lastIndex(): number {
    return lastOf(this.#whole).index
  }

  get stableLast(): EntryId {
    return lastOf(this.#stable)
  }

  get stableIndex(): number {
    return this.stableLast.index
  }

  /** The entry before the first one, ignoring compaction. */
  get base(): EntryId {
    return this.#stable.base
  }

  get commitIndex(): number {
    return this.#commitIndex
  }

  /** Read from the segment's header line. */
  async firstIndexOfNewestSegment(): Promise<number> {
    const newest = (await this.disk.list(DIRECTORY)).at(-1)
    const firstLine = this.disk.bytes(`${DIRECTORY}/${newest}`).toString('latin1').split('\n')[0]
    return Number(firstLine?.split(' ')[4])
  }

  /** A copy of the model that continues on another disk. */
  fork(disk: MemoryDisk): LogHarness {
    const copy = new LogHarness(disk, this.segmentBytes)
    copy.covered = this.covered
    copy.#isCoveredBySnapshot = this.#isCoveredBySnapshot
    copy.#state = this.#state
    copy.#changes = [...this.#changes]
    copy.#stableCount = this.#stableCount
    copy.#term = this.#term
    copy.#createdCount = this.#createdCount
    copy.#commitIndex = this.#commitIndex
    return copy
  }

  // ---------------------------------------------------------------- operations

  /** Opens the log and checks it against the model. */
  async open(): Promise<void> {
    await this.openOnly()
    await this.check()
  }

  async openOnly(): Promise<void> {
    this.timers = new ManualTimers()
    this.failures = []
    const { disk, timers } = this
    const { log, summary } = await LogStore.open({
      disk,
      timers,
      directory: DIRECTORY,
      clusterId: CLUSTER,
      group: 0,
      covered: this.covered,
      isCoveredBySnapshot: this.#isCoveredBySnapshot,
      ...(this.segmentBytes ? { segmentBytes: this.segmentBytes } : {}),
    })
    this.#log = log
    this.summary = summary
    log.onStable = (id) => this.#onStable(id)
    log.onFailure = (error) => this.failures.push(error)
  }

  /** Appends one entry of each size. */
  append(...valueBytes: number[]): void {
    this.#appendFrom(this.lastIndex + 1, valueBytes)
  }

  /** Appends entries, and lets the log write them as far as its disk allows. */
  write(...valueBytes: number[]): Promise<void> {
    this.append(...valueBytes)
    return settle()
  }

  /** Queues entries of a new term that replace those from `index` on. */
  supersede(index: number, ...valueBytes: number[]): void {
    if (index <= this.#commitIndex) throw new Error(`${index} is committed`)
    this.#term++
    this.#appendFrom(index, valueBytes)
  }

  appendConfig(config: Config): void {
    const id = { term: this.#term, index: this.lastIndex + 1 }
    this.#append([this.#writer.createEntry(id, this.#timeMs(), { kind: 'config', config })])
  }

  /** As in the Raft core, only locally durable entries can be committed. */
  commit(index: number): void {
    if (index > this.stableIndex) throw new Error(`${index} is not stable`)
    this.#commitIndex = Math.max(this.#commitIndex, index)
    this.log.commitIndex = this.#commitIndex
  }

  /** Simulates a keystore file at a committed entry, and compacts the log up to that entry. */
  compact(index: number): void {
    if (index > this.#commitIndex) throw new Error(`${index} is not committed`)
    if (index <= this.covered.index) return
    this.covered = idAt(this.#stable, index)
    this.log.cutTo(index)
  }

  /** Simulates installing a durable snapshot at `index`, which replaces the log. */
  async reset(index: number): Promise<void> {
    if (index <= this.#commitIndex) throw new Error(`${index} is committed`)
    const base = { term: ++this.#term, index }
    this.covered = base
    this.#isCoveredBySnapshot = true
    this.#commitIndex = index
    this.#changes.push({ resetTo: base })
    this.#stableCount = this.#changes.length
    await this.log.reset(base)
    this.#isCoveredBySnapshot = false
    this.log.cutTo(index)
    this.log.commitIndex = index
  }

  async close(): Promise<void> {
    await this.log.close()
    this.#log = null
  }

  /** Continues on the disk that a crash or kill left. */
  restartOn(disk: MemoryDisk): void {
    this.disk = disk
    this.#log = null
  }

  // ---------------------------------------------------------------- invariants

  /** Checks the newly opened log, and makes its contents the model's state. */
  async check(): Promise<void> {
    expect(this.summary).toMatchObject({ corruption: null, repairTarget: NO_ENTRY })
    this.#adopt(await this.#readAll())
  }

  /**
   * Checks that a log opened after corruption is either complete or reports a repair target, and
   * restores the missing entries as a leader would.
   * @returns whether any entry was missing.
   */
  async heal(): Promise<boolean> {
    const found = await this.#readAll()
    const { base, entries } = found
    const model = this.#stable
    const hasBase =
      base.index >= model.base.index || idsEqual(idAt(found, model.base.index), model.base)
    const isWhole = hasBase && sameEntries(entries, entriesAfter(model, base.index))
    if (isWhole) {
      expect(this.summary.repairTarget).toEqual(NO_ENTRY)
      this.#adopt(found)
      return false
    }
    expect(isUpToDate(this.summary.repairTarget, this.stableLast)).toBe(true)
    this.log.onStable = () => {}
    if (hasBase) {
      const differs = (entry: LogEntry) => !idsEqual(entry, idAt(model, entry.index))
      const { index } = lastOf(found)
      this.log.append(entriesAfter(model, (entries.find(differs)?.index ?? index + 1) - 1))
    } else {
      await this.log.reset(model.base)
      this.covered = model.base
      this.log.cutTo(model.base.index)
      this.log.append(model.entries)
    }
    this.#changes = []
    this.#stableCount = 0
    this.#state = model
    await settle()
    this.log.onStable = (id) => this.#onStable(id)
    this.log.commitIndex = this.#commitIndex
    return true
  }

  /** Simulates a corrupt keystore file. */
  loseKeystore(): void {
    this.covered = NO_ENTRY
  }

  /** Reads and compares `first` to `last`. */
  async checkRead(first: number, last: number, bytesMax = Infinity): Promise<void> {
    const found = await this.log.read(first, last, bytesMax)
    const wanted = entriesAfter(this.#stable, first - 1).filter(({ index }) => index <= last)
    let bytes = 0
    const fitting = wanted.findIndex((entry, at) => {
      bytes += entry.bytes
      return at > 0 && bytes > bytesMax
    })
    const expected = fitting === -1 ? wanted : wanted.slice(0, fitting)
    expect(found.map(describeEntry)).toEqual(expected.map(describeEntry))
    expect(sameEntries(found, expected)).toBe(true)
  }

  /** Reads all entries after the base, and checks them against the summary. */
  async #readAll(): Promise<State> {
    const { base, lastIndex } = this.summary
    const first = base.index + 1
    const entries = lastIndex < first ? [] : await this.log.read(first, lastIndex, Infinity)
    expect(entries.map(({ index }) => index)).toEqual(
      Array.from({ length: lastIndex - base.index }, (_, at) => first + at),
    )
    this.#checkSummary(entries)
    return { base, entries }
  }

  #checkSummary(found: readonly LogEntry[]): void {
    const { base, termRuns, configs, lastTimeMs, commitIndex } = this.summary
    const terms = new TermRuns(base, termRuns)
    expect(found.map(({ index }) => terms.termAt(index))).toEqual(found.map(({ term }) => term))
    // It may be the later time of a truncated entry: log time only has to be monotonic.
    expect(lastTimeMs).toBeGreaterThanOrEqual(found.at(-1)?.timeMs ?? 0)
    const withConfig = found.filter(({ config }) => config !== undefined)
    expect(configs.filter(({ index }) => index > base.index)).toEqual(
      withConfig.map(({ index, config }) => ({ index, config })),
    )
    expect(commitIndex).toBeLessThanOrEqual(this.#commitIndex)
  }

  /** Makes `found` the model's state, or throws if the model does not allow it. */
  #adopt(found: State): void {
    const { base } = found
    for (let count = this.#stableCount; count <= this.#changes.length; count++) {
      const state = after(this.#state, this.#changes.slice(0, count))
      if (base.index < state.base.index || base.index > lastOf(state).index) continue
      if (base.index > Math.max(state.base.index, this.covered.index)) continue
      if (!idsEqual(base, idAt(state, base.index))) continue
      if (!sameEntries(found.entries, entriesAfter(state, base.index))) continue
      // Compacted entries stay in the model, because a segment may still hold them.
      this.#state = state
      this.#changes = []
      this.#stableCount = 0
      return
    }
    const text = `stable ${describeState(this.#stable)}, all ${describeState(this.#whole)}`
    throw new Error(`the log holds ${describeState(found)}; ${text}`)
  }

  #onStable(id: EntryId): void {
    this.reports.push(id)
    const isSame = (change: Change) => 'index' in change && idsEqual(change, id)
    const at = this.#changes.findIndex((change, at) => at >= this.#stableCount && isSame(change))
    // A write that was in flight during a reset completes normally.
    const isBeforeReset = this.#changes.some(
      (change, at) => isSame(change) && at < this.#stableCount,
    )
    if (at === -1 && isBeforeReset && this.#changes.some((change) => 'resetTo' in change)) return
    if (at === -1) throw new Error(`reported ${id.term}/${id.index}, which does not wait for it`)
    this.#stableCount = at + 1
  }

  #appendFrom(firstIndex: number, valueBytes: readonly number[]): void {
    const entries = valueBytes.map((bytes, at) => {
      const index = firstIndex + at
      const value = `${this.#createdCount}:`.padEnd(bytes, 'v').slice(0, Math.max(bytes, 8))
      const text = `set key${index} 0 0 ${value.length}\r\n${value}\r\n`
      const payload = { kind: 'command', command: Buffer.from(text) } as const
      return this.#writer.createEntry({ term: this.#term, index }, this.#timeMs(), payload)
    })
    this.#append(entries)
  }

  #append(entries: readonly LogEntry[]): void {
    this.#changes.push(...entries)
    this.log.append(entries)
  }

  #timeMs(): number {
    return START_MS + ++this.#createdCount
  }
}

const NOTHING: LogSummary = {
  base: { term: 0, index: 0 },
  repairTarget: { term: 0, index: 0 },
  corruption: null,
  termRuns: [],
  configs: [],
  lastIndex: 0,
  lastTimeMs: 0,
  commitIndex: 0,
}

/** One step of a scenario. */
export type Step = (harness: LogHarness) => void | Promise<void>

export const reopen: Step = async (harness) => {
  await harness.close()
  await harness.openOnly()
}

/** Runs a scenario, settling after each step, until it ends or the disk halts. */
export async function run(harness: LogHarness, scenario: readonly Step[]): Promise<void> {
  const play = async () => {
    for (const step of scenario) {
      await step(harness)
      await settle()
    }
  }
  await Promise.race([play(), harness.disk.halted])
}

/** Runs the scenario once per disk mutation, halting the disk at that mutation. */
export async function* runToEachChange(
  scenario: readonly Step[],
  segmentBytes?: number,
): AsyncGenerator<LogHarness> {
  for (let haltAt = 1; ; haltAt++) {
    const harness = new LogHarness(undefined, segmentBytes)
    harness.disk.haltAt = haltAt
    await run(harness, scenario)
    yield harness
    if (harness.disk.mutationCount < haltAt) return
  }
}

function after(state: State, changes: readonly Change[]): State {
  let { base } = state
  let entries = [...state.entries]
  for (const change of changes) {
    if ('resetTo' in change) {
      base = change.resetTo
      entries = []
    } else {
      entries.length = change.index - base.index - 1
      entries.push(change)
    }
  }
  return { base, entries }
}

function lastOf({ base, entries }: State): EntryId {
  return entries.at(-1) ?? base
}

/** Returns 0/0 if there is no such entry. */
function idAt({ base, entries }: State, index: number): EntryId {
  const { term, index: found } = entries[index - base.index - 1] ?? base
  return found === index ? { term, index } : NO_ENTRY
}

function entriesAfter({ entries }: State, index: number): LogEntry[] {
  return entries.filter((entry) => entry.index > index)
}

function idsEqual(a: EntryId, b: EntryId): boolean {
  return a.index === b.index && a.term === b.term
}

function sameEntries(left: readonly LogEntry[], right: readonly LogEntry[]): boolean {
  return (
    left.length === right.length &&
    left.every((entry, at) => entry.record.equals(right[at]?.record ?? Buffer.alloc(0)))
  )
}

function describeEntry({ term, index, bytes }: LogEntry): string {
  return `${term}/${index}:${bytes}`
}

function describeState({ base, entries }: State): string {
  return `${base.term}/${base.index} [${entries.map(describeEntry).join(' ')}]`
}

/** Copies items between running memcached servers and this store, in passes; see docs/internals/design/procedures.md. */

import { StoreError } from '../../client/errors.ts'
import { type Io, sleep } from '../../io/io.ts'
import { listsIn } from '../../protocol/cluster/eviction-settings.ts'
import { textOf } from '../../protocol/latin1.ts'
import { withoutIds } from '../../protocol/programs/hidden-ids.ts'
import { recognizeKey } from '../../protocol/programs/known-keys.ts'
import { mayBeSession } from '../../protocol/programs/possible-sessions.ts'
import { counted } from '../../protocol/words.ts'
import { InterruptedError } from '../errors.ts'
import {
  copiedKeys,
  DELETED_MAX,
  hasLostMost,
  KEYS_AT_ONCE,
  listSelected,
  missingAmong,
  planExport,
} from './census.ts'
import { assertKeysFit } from './key-limit.ts'
import { PassingError } from './link.ts'
import { COPY_UNIQUES, CopyPass, type PassResult, type PassScope, SLACK_S } from './pass.ts'
import type { Peer, PeerFacts } from './peer.ts'
import type { Selection } from './selection.ts'
import { selectKept } from './selection.ts'
import type { SlabPlan } from './slabs.ts'
import type { CopyState, KeyRecord, StateHeader } from './state.ts'

const RETRY_MS = 30_000
const RETRY_PAUSE_MS = 300
/** A copy that follows rests between passes for this long, or for half as long as its last listing. */
const PAUSE_MS = 100
/** Batches shrink after a failure, because a slow server may time out on a large one. */
const BATCH_KEYS = { min: 10, max: 500, divisor: 5 } as const
const OMITTED_MAX = 10
/** The CAS uniques that copies choose lie above those of a log, and below those of a volatile cache. */
const UNIQUES = { first: 2 ** 51, copyCount: 2 ** 16 } as const

export interface CopyTask {
  readonly io: Io
  readonly sources: readonly Peer[]
  readonly target: Peer
  readonly selection: Selection
  readonly state: CopyState
  /** Whether to go on until `signal`, and then make a last pass. */
  readonly follows: boolean
  /** Whether a resumed copy accepts a source that has restarted. The copies of its lost items are then deleted. */
  readonly followsRestart?: boolean
  /** Whether the target and the state end with the command. */
  readonly isDisposable?: boolean
  /** What to do if the target has selected keys, and no interrupted copy explains them. */
  readonly ifOccupied: 'refuse' | 'replace' | 'resume' | 'add'
  readonly signal: AbortSignal
  readonly onNote: (text: string) => void
  readonly onProgress: (doneCount: number, totalCount: number) => void
  /** @param behindMs The target has every change that is older than this. */
  readonly onPass?: (result: PassResult, behindMs: number) => void
}

export interface Copied {
  /** The result of the last pass. */
  readonly last: PassResult
  /** How many selected keys the target has in the end. */
  readonly targetCount: number
  /** The listed keys that the application has written or deleted in the target. */
  readonly releasedCount: number
  /** The items that the sources have evicted meanwhile. An eviction looks like a deletion. */
  readonly evictionCount: number
  /** See `PassResult`; for all passes. */
  readonly sparedCount: number
  /** The copies that the target no longer has, and whether it has evicted items of their class meanwhile. */
  readonly missingCount: number
  readonly mayBeEvicted: boolean
  /** When the last pass began, in Unix milliseconds. */
  readonly asOfMs: number
}

/**
 * Repeats `work` on new connections while it fails for a passing reason.
 * @param work Its argument restarts the time limit, for example after progress.
 */
export async function retrying<T>(
  { clock, timers }: Io,
  peers: readonly Peer[],
  work: (restartLimit: () => void) => Promise<T>,
  onRetry: (error: Error) => void = () => {},
): Promise<T> {
  let untilMs: number | null = null
  for (;;) {
    try {
      return await work(() => {
        untilMs = null
      })
    } catch (error) {
      for (const peer of peers) peer.close()
      if (!(error instanceof PassingError)) throw error
      if (untilMs === null) onRetry(error)
      untilMs ??= clock.monotonicMs() + RETRY_MS
      if (clock.monotonicMs() > untilMs) throw error
      await sleep(timers, RETRY_PAUSE_MS)
    }
  }
}

export class Copy {
  readonly #task: CopyTask
  readonly #peers: readonly Peer[]
  #passCount = 0
  #omittedCount = 0
  #batchKeys: number = BATCH_KEYS.max
  #sparedCount = 0
  #isResumed = false
  #plan: SlabPlan | null = null
  #plannedS = 0
  /** What each peer said when this copy first asked, when the last complete pass began, and last. */
  readonly #firstFacts = new Map<Peer, PeerFacts>()
  #passFacts = this.#firstFacts
  readonly #lastFacts = new Map<Peer, PeerFacts>()

  constructor(task: CopyTask) {
    this.#task = task
    this.#peers = [...task.sources, task.target]
  }

  /** The `-m` that a memcached needs as the target; null for the store. */
  get neededMib(): number | null {
    return this.#plan?.neededMib ?? null
  }

  /** @throws InterruptedError if a copy that does not follow gets the signal. */
  async run(): Promise<Copied> {
    const { io, state, follows, signal, onPass } = this.#task
    await this.begin()
    if (this.#isResumed) await this.#assertCopiesExist()
    let { result: last, startMs } = await this.pass()
    // The operator switches on the first report. After that, a missing copy may be a logout.
    if (follows && state.header?.isUnchecked) {
      this.#assertRoom(await this.count())
      await state.rewrite({ ...state.header, isUnchecked: false })
    }
    // The second pass finds the items that the first listing has missed.
    for (let isLast = false; ;) {
      await this.#assertCopiesExist()
      onPass?.(last, io.clock.wallMs() - startMs)
      if (isLast) break
      const pauseMs = Math.max(PAUSE_MS, (io.clock.wallMs() - startMs) / 2)
      if (follows && !signal.aborted) await sleep(io.timers, Math.min(pauseMs, 1_000))
      isLast = !follows || signal.aborted
      ;({ result: last, startMs } = await this.pass())
    }
    const copied = { ...(await this.count()), last, asOfMs: startMs }
    if (last.refusedCount > 0) return copied
    await (follows ? state.finish() : state.remove())
    if (state.header?.isUnchecked) this.#assertRoom(copied)
    return copied
  }

  /** Copying again could undo a deliberate flush, so that is left to the operator. */
  async #assertCopiesExist(): Promise<void> {
    const { io, target, state, selection } = this.#task
    const all = copiedKeys(state, io.clock.wallMs())
    const kept = all.filter((key) => !selection.isOptional?.(key))
    const keys = kept.length > 0 ? kept : all
    // The application deletes copies too, but then it stores other keys, and does not flush.
    const { itemCount = 0, flushCount } = this.#lastFacts.get(target) ?? {}
    const isUnwatched = this.#passCount === 0
    const isEmptied =
      itemCount < keys.length / 2 || flushCount !== this.#firstFacts.get(target)?.flushCount
    const isSuspect =
      keys.length < DELETED_MAX ? isUnwatched && itemCount === 0 : isUnwatched || isEmptied
    if (!isSuspect || !(await this.#retrying(() => hasLostMost(target, keys)))) return
    const advice = `unless the application already uses it, delete ${state.path} and copy again`
    throw new StoreError(
      'noRoom',
      `${target.name} has lost the copied keys, as after a flush: ${advice}`,
      false,
    )
  }

  #assertRoom({ missingCount, mayBeEvicted }: Pick<Copied, 'missingCount' | 'mayBeEvicted'>): void {
    if (missingCount <= (mayBeEvicted ? 0 : DELETED_MAX)) return
    const { target, state, follows } = this.#task
    const what = `the copy is incomplete: ${target.name} ${mayBeEvicted ? 'evicts items' : 'was flushed or is in use'}, and lacks ${counted(missingCount, 'copied key')}`
    const memory = `give it more memory${this.#plan ? ` (the keys alone need -m ${this.#plan.neededMib})` : ''}`
    const again = `${follows ? `delete ${state.path} and ` : ''}copy again with --replace`
    throw new StoreError(
      'noRoom',
      `${what}: ${mayBeEvicted ? `${memory}; then, ` : ''}unless the application already uses it, ${again}`,
      false,
    )
  }

  /** Prepares the target and the state. `run` does this, and makes the passes too. */
  async begin(): Promise<void> {
    const {
      sources: [source],
      target: { slabs },
      selection,
    } = this.#task
    await this.#retrying(() => this.#begin())
    this.#plannedS = this.#task.io.clock.wallMs() / 1000 + SLACK_S
    if (source && slabs)
      this.#plan = await this.#retrying(() => planExport(this.#task.io, source, selection, slabs))
  }

  /** Compares the copies with the target, which may have moved to another address. */
  count(target = this.#task.target): Promise<Omit<Copied, 'last' | 'asOfMs'>> {
    return this.#retrying(() => this.#count(target), [target])
  }

  async #count(target: Peer): Promise<Omit<Copied, 'last' | 'asOfMs'>> {
    const { io, sources, state, selection, onNote } = this.#task
    const found = new Set<KeyRecord | undefined>()
    let [targetCount, releasedCount] = [0, 0]
    await listSelected(target, selection, ({ key }) => {
      targetCount++
      found.add(state.records.get(key))
    })
    for (const { status } of state.records.values()) if (status === 'released') releasedCount++
    // A listing can miss an item.
    const unlisted = copiedKeys(state, io.clock.wallMs()).filter(
      (key) => !found.has(state.records.get(key)),
    )
    const allMissing = await missingAmong(target, unlisted)
    const missing = allMissing.filter((key) => !selection.isOptional?.(key))
    const omittedCount = this.#omittedCount + allMissing.length - missing.length
    if (omittedCount > 0 && target === this.#task.target) {
      onNote(`${target.name} lacks ${counted(omittedCount, 'evictable key')} that may be sessions`)
    }
    const areKept = missing.every(selectKept(listsIn(await target.stats('settings'))).includes)
    return {
      targetCount,
      releasedCount,
      sparedCount: this.#sparedCount,
      evictionCount: sources.reduce(
        (sum, source) => sum + this.#evictionsOf(source, 'keptEvictionCount'),
        0,
      ),
      missingCount: missing.length,
      mayBeEvicted: this.#evictionsOf(target, areKept ? 'keptEvictionCount' : 'evictionCount') > 0,
    }
  }

  #evictionsOf(peer: Peer, name: 'evictionCount' | 'keptEvictionCount'): number {
    return Math.max(
      0,
      (this.#lastFacts.get(peer)?.[name] ?? 0) - (this.#firstFacts.get(peer)?.[name] ?? 0),
    )
  }

  #retrying<T>(work: (restartLimit: () => void) => Promise<T>, peers = this.#peers): Promise<T> {
    const { io, onNote } = this.#task
    return retrying(io, peers, work, ({ message }) => onNote(`${message}; trying again`))
  }

  async #begin(): Promise<void> {
    const { io, state, selection, ifOccupied, onNote } = this.#task
    const { header, path } = state
    const peers = await this.#identities()
    const replaces = ifOccupied === 'replace'
    // The same command is run again. The application may be using the target by now.
    const isRepeated = header !== null && (!replaces || header.hasReplaced)
    if (isRepeated && replaces && state.isFinished) {
      const advice = `give --resume instead of --replace, or delete ${path} to remove the keys again`
      throw new StoreError(
        'conflict',
        `this copy has already replaced the keys, and has ended: ${advice}`,
      )
    }
    if (isRepeated && (!state.isFinished || ifOccupied === 'resume')) {
      if (!this.#task.followsRestart) assertSameCopy(header, peers, path)
      // A new process reuses CAS uniques.
      if (String(header.peers) !== String(peers)) {
        for (const record of state.records.values()) record.sourceUnique = '0'
      }
      if (String(header.prefixes) !== String(selection.prefixes)) {
        const advice = 'give the same prefixes, or remove it to start over'
        throw new StoreError('invalid', `${path} belongs to a copy of other keys: ${advice}`)
      }
      onNote(
        `resuming the copy that is recorded in ${path}${replaces ? '; nothing is removed' : ''}`,
      )
      for (const [at, [peer, facts]] of [...this.#firstFacts].entries()) {
        this.#firstFacts.set(peer, {
          ...facts,
          keptEvictionCount: header.evictions[at] ?? facts.keptEvictionCount,
        })
      }
      this.#isResumed = true
      return state.rewrite({ ...header, peers })
    }
    if (ifOccupied !== 'add') await this.#emptyTarget()
    const copy = Math.floor(io.random.float() * UNIQUES.copyCount)
    state.records.clear()
    const firstUnique = UNIQUES.first + copy * COPY_UNIQUES
    const evictions = [...this.#firstFacts.values()].map((facts) => facts.keptEvictionCount)
    await state.rewrite({
      peers,
      prefixes: selection.prefixes,
      firstUnique,
      hasReplaced: replaces,
      evictions,
      isUnchecked: true,
    })
  }

  async #emptyTarget(): Promise<void> {
    const { target, state, selection, ifOccupied, signal, onNote } = this.#task
    const sourceCount = await this.#surveySources()
    assertKeysFit(this.#task.io.process, sourceCount)
    const keys = new Set<string>()
    const replaces = ifOccupied === 'replace' && sourceCount > 0
    await listSelected(
      target,
      selection,
      ({ key }) => (replaces || !selection.isOptional?.(key)) && keys.add(key),
    )
    if (keys.size === 0) return
    const [example = ''] = keys
    const what = `${counted(keys.size, 'key')} that the copy covers, such as ${textOf(withoutIds(example))}`
    if (ifOccupied !== 'replace') {
      const resume = state.header ? ', or --resume to continue the last copy' : ''
      const advice = `narrow --prefix, or, unless the application already uses them, add --replace to remove them all first${resume}`
      throw new StoreError('conflict', `${target.name} already has ${what}: ${advice}`)
    }
    if (sourceCount === 0) {
      const advice = 'check its address, or remove the keys with raftcached client delete --prefix'
      throw new StoreError(
        'conflict',
        `the source has no keys to replace those of ${target.name}: ${advice}`,
      )
    }
    onNote(`removing from ${target.name} ${what}`)
    for (const left = [...keys]; left.length > 0;) {
      if (signal.aborted) throw new InterruptedError('interrupted while removing keys')
      const requests = left.splice(-KEYS_AT_ONCE).map((key) => ({ kind: 'delete', key }) as const)
      const why = (await target.ask(requests)).find((answer) => answer.why)?.why
      if (why) throw new StoreError('unknown', `${target.name} refuses to delete a key: ${why}`)
    }
  }

  /** Warns of sessions that are not selected. @returns the number of keys that are. */
  async #surveySources(): Promise<number> {
    const { sources, selection, onNote } = this.#task
    const omitted = new Map<string, string>()
    let [count, possibleCount] = [0, 0]
    for (const source of sources) {
      await source.list([''], ({ key }) => {
        if (selection.includes(key)) return void count++
        const known = recognizeKey(key)
        if (!known && mayBeSession(key)) possibleCount++
        if (known?.use === 'session' && omitted.size < OMITTED_MAX)
          omitted.set(known.prefix, known.software)
      })
    }
    for (const [prefix, software] of omitted) {
      onNote(
        `the sessions of ${software} under ${textOf(prefix)} are NOT copied: add that prefix to keep or --prefix`,
      )
    }
    if (possibleCount > 0)
      onNote(
        `${counted(possibleCount, 'key')} that may be sessions will NOT be copied: raftcached client import --dry-run shows the prefixes, and the options that include them`,
      )
    if (count === 0)
      onNote(
        'no key is selected yet: compare your prefixes with raftcached client import --dry-run',
      )
    return count
  }

  /**
   * @param isUrgent Whether a switch may follow, which no crawl should delay.
   * @returns the pass's result, and when it began in Unix milliseconds.
   */
  async pass(
    isUrgent = false,
    scope: PassScope = 'all',
  ): Promise<{ result: PassResult; startMs: number }> {
    const { io, sources, state, follows, signal, onProgress } = this.#task
    const assertSamePeers = async (): Promise<void> => {
      const path = this.#task.isDisposable ? null : state.path
      assertSameCopy(state.header as StateHeader, await this.#identities(), path)
      for (const source of isUrgent ? [] : sources) await source.freeExpired()
    }
    const progress = (doneCount: number, totalCount: number): void => {
      if (signal.aborted && !follows) {
        throw new InterruptedError('interrupted: run the same command to resume')
      }
      onProgress(doneCount, totalCount)
    }
    return this.#retrying(async (restartLimit) => {
      const startMs = io.clock.wallMs()
      await assertSamePeers()
      const facts = new Map(this.#lastFacts)
      const options = {
        ...this.#task,
        scope,
        batchKeys: this.#batchKeys,
        isOmitted: (key: string, accessedS: number) =>
          accessedS <= this.#plannedS && this.#plan?.omittedKeys.has(key) === true,
        hasEvicted: (source: Peer, key: string) => {
          const name = this.#task.selection.isOptional?.(key)
            ? 'evictionCount'
            : 'keptEvictionCount'
          return this.#lastFacts.get(source)?.[name] !== this.#passFacts.get(source)?.[name]
        },
        assertSamePeers,
        onProgress: (...counts: [number, number]) => {
          restartLimit()
          progress(...counts)
        },
      }
      const pass = new CopyPass(options, ++this.#passCount)
      await pass.run().catch((error) => {
        // A slow machine could use up the time limit before the batches are small enough for it.
        if (this.#batchKeys > BATCH_KEYS.min) restartLimit()
        this.#batchKeys = Math.max(BATCH_KEYS.min, Math.floor(this.#batchKeys / BATCH_KEYS.divisor))
        throw error
      })
      await assertSamePeers()
      this.#batchKeys = Math.min(BATCH_KEYS.max, 2 * this.#batchKeys)
      this.#omittedCount = pass.result.omittedCount
      this.#sparedCount += pass.result.sparedCount
      this.#passFacts = facts
      return { result: pass.result, startMs }
    })
  }

  async #identities(): Promise<string[]> {
    const identities: string[] = []
    for (const peer of this.#peers) {
      const facts = await peer.facts()
      identities.push(`${peer.name}\n${facts.identity}`)
      if (!this.#firstFacts.has(peer)) this.#firstFacts.set(peer, facts)
      this.#lastFacts.set(peer, facts)
    }
    return identities
  }
}

/**
 * After a restart or a flush of a source, every item would look deleted.
 * @param path null if the copy is disposable.
 */
function assertSameCopy(
  { peers: before }: StateHeader,
  peers: readonly string[],
  path: string | null,
): void {
  const nameOf = (peer: string) => peer.split('\n')[0]
  if (String(before.map(nameOf)) !== String(peers.map(nameOf))) {
    const advice = 'choose another --state, or remove it to start over'
    throw new StoreError('invalid', `${path} belongs to a copy between other servers: ${advice}`)
  }
  const changed = peers.find((peer, at) => peer !== before[at])
  if (changed === undefined) return
  const what = `${nameOf(changed)} was restarted, flushed or replaced during the copy`
  if (path === null) throw new StoreError('conflict', `${what}: run the command again`)
  const advice = `what was copied stays, and may be incomplete; if the application uses it, delete ${path} and do not copy again`
  throw new StoreError('conflict', `${what}: ${advice}`, false)
}

/**
 * One pass of a copy: lists the sources, and brings the target up to date with what has changed.
 *
 * A copy is only ever added, or changed by CAS. A key that the target has in another version, or has
 * lost, belongs to the application from then on. The servers' clocks may differ, so an item is copied
 * with its remaining lifetime.
 */

import { crc32 } from 'node:zlib'
import type { Io } from '../../io/io.ts'
import { MIB, NO_BYTES } from '../../protocol/bytes.ts'
import { assertKeysFit } from './key-limit.ts'
import { PassingError } from './link.ts'
import type { DumpedItem } from './listing.ts'
import type { Peer } from './peer.ts'
import { type ItemAnswer, type ItemRequest, needsPacket } from './requests.ts'
import type { Selection } from './selection.ts'
import { listedPrefixesOf } from './selection.ts'
import { type CopyState, KeyRecord } from './state.ts'

const BATCH_BYTES = 4 * MIB
/** Expiry times are whole seconds of different clocks. */
export const SLACK_S = 2
/** How many CAS uniques belong to one copy. */
export const COPY_UNIQUES = 2 ** 35

/** A pass lists all keys, or inspects only the keys that earlier passes have found in the only source. */
export type PassScope = 'all' | 'known'

export interface PassOptions {
  readonly io: Io
  readonly sources: readonly Peer[]
  readonly target: Peer
  readonly selection: Selection
  readonly state: CopyState
  /** Whether the target has no room for a selected key. */
  readonly isOmitted: (key: string, accessedS: number) => boolean
  /** Whether a source has evicted items of this key's class since the last complete pass began. */
  readonly hasEvicted: (source: Peer, key: string) => boolean
  readonly scope: PassScope
  /** The most keys in one batch. */
  readonly batchKeys: number
  /** Rejects if a source has lost its items, or the target its copies. */
  readonly assertSamePeers: () => Promise<void>
  /** Called after each batch. It may throw to end the pass. */
  readonly onProgress: (doneCount: number, totalCount: number) => void
}

export class PassResult {
  /** The selected keys that the sources have listed, and those on more than one source. */
  listedCount = 0
  duplicateCount = 0
  storedCount = 0
  deletedCount = 0
  /** The optional items for which the target has no room. */
  omittedCount = 0
  /** The touched copies that stay, although their items are gone from a source that evicts. */
  sparedCount = 0
  /** The items that the target has refused, and one of them. */
  refusedCount = 0
  refusal: { readonly key: string; readonly why: string } | null = null
}

/** A key that may need a write. */
interface Change {
  readonly key: string
  readonly record: KeyRecord
  /** The source's item; null if it has none. */
  item: ItemAnswer | null
  /** The target's copy; null if it has none, or was not asked. */
  copy: ItemAnswer | null
}

export class CopyPass {
  readonly result = new PassResult()
  readonly #options: PassOptions
  readonly #number: number

  /** @param number Differs from that of every earlier pass, and from 0. */
  constructor(options: PassOptions, number: number) {
    this.#options = options
    this.#number = number
  }

  async run(): Promise<void> {
    const { sources, selection, state, scope, onProgress } = this.#options
    // A packet does not tell an item's lifetime, so such a key counts as not listed, and is fetched.
    const keys = scope === 'known' && [...state.records.keys()].filter((key) => !needsPacket(key))
    for (const [at, source] of sources.entries()) {
      const note = (item: DumpedItem): void => this.#note(item, at, source.aheadS)
      await (keys ? source.listKeys(keys, note) : source.list(listedPrefixesOf(selection), note))
    }
    const changed: [string, KeyRecord][] = []
    for (const entry of state.records) if (this.#isDue(entry[1])) changed.push(entry)
    // A full target later evicts the oldest copies first, so those must be the least used.
    const due = changed.sort((a, b) => a[1].accessedS - b[1].accessedS).map(([key]) => key)
    for (let first = 0; first < due.length;) {
      const batch = this.#batchFrom(due, first)
      await this.#update(batch)
      first += batch.length
      onProgress(first, due.length)
    }
  }

  get #nowS(): number {
    return Math.floor(this.#options.io.clock.wallMs() / 1000)
  }

  // ---------------------------------------------------------------- listing

  /** Of a key's items on several sources, the one that was accessed last counts, even once it is gone. */
  #note(item: DumpedItem, source: number, aheadS: number): void {
    const { records } = this.#options.state
    const accessedS = item.accessedS - aheadS
    let record = records.get(item.key)
    if (!record) {
      if (!this.#options.selection.includes(item.key)) return
      if (this.#options.isOmitted(item.key, accessedS)) return void this.result.omittedCount++
      assertKeysFit(this.#options.io.process, records.size + 1)
      record = new KeyRecord()
      record.source = source
      records.set(Buffer.from(item.key, 'latin1').toString('latin1'), record) // a flat string
    }
    if (record.listedPass !== this.#number) this.result.listedCount++
    else if (record.listedSource !== source) this.result.duplicateCount++
    record.listedSource = source
    record.listedPass = this.#number
    if (record.source !== source) {
      if (accessedS <= record.accessedS) return
      record.source = source
      record.sourceUnique = '0'
    }
    record.accessedS = Math.max(record.accessedS, accessedS)
    record.sourcePass = this.#number
    record.listedExpiresS = item.expiresS
    record.listedBytes = item.bytes
    const isTouched = Math.abs(item.expiresS - record.sourceExpiresS) >= SLACK_S
    record.isChanged = isTouched || item.casUnique !== record.sourceUnique
  }

  /** A listing can miss an item, so a key that is not listed is fetched too. */
  #isDue(record: KeyRecord): boolean {
    const { status, isChanged, listedPass, sourcePass } = record
    if (record.sentChecksum !== -1) return true
    if (listedPass !== this.#number) return !this.#staysReleased(record)
    if (sourcePass !== this.#number) return status === 'copied'
    return isChanged && status !== 'released'
  }

  /** Until its copy would have expired, a key that the application has deleted must not return. */
  #staysReleased(record: KeyRecord): boolean {
    return record.status === 'released' && !this.#hasExpired(record)
  }

  #batchFrom(keys: readonly string[], first: number): Change[] {
    const batch: Change[] = []
    let bytes = 0
    for (const key of keys.slice(first, first + this.#options.batchKeys)) {
      const record = this.#options.state.records.get(key) as KeyRecord
      bytes += record.listedBytes
      if (bytes > BATCH_BYTES && batch.length > 0) break
      batch.push({ key, record, item: null, copy: null })
    }
    return batch
  }

  // ---------------------------------------------------------------- writing

  async #update(batch: readonly Change[]): Promise<void> {
    const { sources, state, assertSamePeers } = this.#options
    for (const [at, source] of sources.entries()) {
      const own = batch.filter(({ record }) => record.source === at)
      for (const [change, answer] of await askFor(source, own, ({ key }) => ({
        kind: 'fetch',
        key,
      }))) {
        assertAnswered(source, answer)
        change.item = answer.status === 'done' ? answer : null
      }
    }
    await assertSamePeers()
    const copied = batch.filter(
      ({ record }) => record.status === 'copied' || record.sentChecksum !== -1,
    )
    await this.#inspect(copied)
    const taken = await this.#write(batch)
    // An add that finds a copy repeats a write whose reply was lost.
    await this.#inspect(taken)
    for (const { record } of await this.#write(taken)) record.status = 'released'
    for (const { key, record, item } of batch) {
      const isGone = !item && record.listedPass !== this.#number && record.status !== 'copied'
      if (isGone && !this.#staysReleased(record)) state.records.delete(key)
    }
    await state.save(batch.map(({ key }) => key))
  }

  /** Finds the copies in the target, and releases the keys that the application has written. */
  async #inspect(changes: readonly Change[]): Promise<void> {
    const { target } = this.#options
    const answers = await askFor(target, changes, ({ key, record }) => {
      return { kind: record.sentChecksum === -1 ? 'inspect' : 'fetch', key }
    })
    for (const [change, answer] of answers) {
      const { record } = change
      assertAnswered(target, answer)
      if (answer.status !== 'done') {
        const isDeleted = record.status === 'copied' && !this.#hasExpired(record)
        record.status = isDeleted ? 'released' : 'none'
      } else if (this.#isCopy(record, answer)) {
        change.copy = answer
        record.status = 'copied'
        record.targetUnique = answer.casUnique ?? '0'
      } else record.status = 'released'
      record.sentChecksum = -1
    }
  }

  /**
   * After a lost reply, a copy in the store is recognized by its CAS unique, which comes from the range
   * of this run. In memcached, it is recognized by the checksum that was recorded before the write.
   */
  #isCopy({ targetUnique, sentChecksum }: KeyRecord, { casUnique, value }: ItemAnswer): boolean {
    const { state, target } = this.#options
    if (casUnique === targetUnique) return true
    if (!target.acceptsUniques) return value !== undefined && crc32(value) === sentChecksum
    const offset = Number(casUnique) - (state.header?.firstUnique ?? 0)
    return offset >= 0 && offset < COPY_UNIQUES
  }

  #hasExpired({ expiresS }: KeyRecord): boolean {
    return expiresS !== -1 && this.#nowS >= expiresS - SLACK_S
  }

  /** @returns the keys that could not be added, because the target has an item. */
  async #write(changes: readonly Change[]): Promise<Change[]> {
    const { result } = this
    const { state, target } = this.#options
    const taken: Change[] = []
    const open = changes.filter(({ record }) => record.status !== 'released')
    // The copy of an earlier value must not stay in place of an item that cannot be stored.
    const outdated: Change[] = []
    for (const change of open) if (!this.#isStorable(change)) change.item = null
    // If the reply is lost, the record is what leads to the copy.
    const stores = open.filter(({ item }) => item)
    for (const { record, item } of stores) record.sentChecksum = crc32(item?.value ?? NO_BYTES)
    await state.save(stores.map(({ key }) => key))
    const answers = await askFor(target, open, (change) => this.#requestFor(change))
    for (const { record } of stores) record.sentChecksum = -1
    for (const [change, { status, casUnique = '0', why = '' }] of answers) {
      const { key, record, item, copy } = change
      if (status === 'refused') {
        this.#noteRefused(key, why)
        if (item && copy) outdated.push({ ...change, item: null })
      } else if (status === 'conflict' && !copy) taken.push(change)
      else if (status !== 'done') record.status = 'released'
      else if (item) {
        result.storedCount++
        this.#noteStored(record, item, casUnique)
      } else {
        result.deletedCount++
        record.status = 'none'
        record.sourceUnique = '0'
      }
    }
    if (outdated.length > 0) await this.#write(outdated)
    return taken
  }

  #isStorable({ key, record, item, copy }: Change): boolean {
    if (!item) return false
    if (key.length + (item.value?.length ?? 0) > this.#options.target.itemBytesMax) {
      this.#noteRefused(key, 'it is too large')
      return false
    }
    const isExpiring = this.#secondsLeft(record, item) === 0
    return !isExpiring || this.#hasExpired(record) || this.#touchedSeconds(record, copy) !== 0
  }

  #noteRefused(key: string, why: string): void {
    if (this.#options.selection.isOptional?.(key)) return void this.result.omittedCount++
    this.result.refusedCount++
    this.result.refusal ??= { key, why }
  }

  #requestFor({ key, record, item, copy }: Change): ItemRequest | null {
    const { io, state, sources, target, hasEvicted } = this.#options
    if (!item) {
      // The application may have touched the copy, so an expiry is not passed on.
      if (!copy?.casUnique) return null
      if (!this.#hasExpired(record)) {
        const isSpared =
          this.#touchedSeconds(record, copy) !== 0 &&
          hasEvicted(sources[record.source] as Peer, key)
        if (!isSpared) return { kind: 'delete', key, casUnique: copy.casUnique }
        this.result.sparedCount++
      }
      record.status = 'released'
      return null
    }
    const secondsLeft = longerOf(
      this.#secondsLeft(record, item),
      this.#touchedSeconds(record, copy),
    )
    if (secondsLeft === 0) return null
    const offset = Math.floor(io.random.float() * COPY_UNIQUES)
    const newUnique = target.acceptsUniques
      ? `${(state.header?.firstUnique ?? 0) + offset}`
      : undefined
    const { value = NO_BYTES, flags = 0 } = item
    const exptime = target.exptimeOf(secondsLeft)
    return { kind: 'store', key, value, flags, exptime, casUnique: copy?.casUnique, newUnique }
  }

  /** The lifetime that the application has given to the copy; 0 if it has not touched it. */
  #touchedSeconds({ expiresS }: KeyRecord, copy: ItemAnswer | null): number {
    const secondsLeft = copy?.secondsLeft
    if (secondsLeft === undefined) return 0
    if (secondsLeft === -1 || expiresS === -1) return secondsLeft === expiresS ? 0 : secondsLeft
    return Math.abs(this.#nowS + secondsLeft - expiresS) <= SLACK_S ? 0 : secondsLeft
  }

  #secondsLeft({ listedExpiresS, source }: KeyRecord, { secondsLeft }: ItemAnswer): number {
    if (secondsLeft !== undefined || listedExpiresS === -1) return secondsLeft ?? -1
    const aheadS = this.#options.sources[source]?.aheadS ?? 0
    return Math.max(0, listedExpiresS - aheadS - this.#nowS)
  }

  #noteStored(record: KeyRecord, item: ItemAnswer, targetUnique: string): void {
    const secondsLeft = this.#secondsLeft(record, item)
    record.status = 'copied'
    record.sourceUnique = item.casUnique ?? '0'
    record.sourceExpiresS = record.listedExpiresS
    record.targetUnique = targetUnique
    const { expiresSMax, aheadS } = this.#options.target
    record.expiresS =
      secondsLeft === -1 ? -1 : Math.min(this.#nowS + secondsLeft, expiresSMax - aheadS)
  }
}

/** Sends a request for each change that has one. */
async function askFor(
  peer: Peer,
  changes: readonly Change[],
  requestFor: (change: Change) => ItemRequest | null,
): Promise<(readonly [Change, ItemAnswer])[]> {
  const asked = changes.flatMap((change) => {
    const request = requestFor(change)
    return request ? [{ change, request }] : []
  })
  const answers = await peer.ask(asked.map(({ request }) => request))
  return asked.map(({ change }, at) => [change, answers[at] as ItemAnswer])
}

/** A refused read says nothing about its item. */
function assertAnswered({ name }: Peer, { why }: ItemAnswer): void {
  if (why !== undefined) throw new PassingError(`${name} cannot read an item: ${why}`, 'notRead')
}

/** -1 stands for no expiry. */
function longerOf(a: number, b: number): number {
  return a === -1 || b === -1 ? -1 : Math.max(a, b)
}

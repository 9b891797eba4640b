/**
 * Rebuilds the state of a damaged only copy from the intact blocks of its keystore file and the intact
 * entries of its log. It changes no file.
 *
 * A lost item can decide the outcome of a later conditional write, such as `add` or `incr`. Such a key
 * is dropped, unless it is set again. A lost entry may have changed any key: the keys that its bytes
 * still name are dropped, as is the cache of a store in cache mode. The caller must report the rest.
 * A log that has merely been cut short is not recognized, because a power failure looks the same.
 */

import { crc32 } from 'node:zlib'
import type { Disk } from '../../io/io.ts'
import { KEY_BYTES_MAX } from '../../protocol/bounds.ts'
import { NO_BYTES } from '../../protocol/bytes.ts'
import { crcHex } from '../../protocol/checked-line.ts'
import { hasKey } from '../../protocol/commands/command-shard.ts'
import { commandsIn, parseCommand } from '../../protocol/commands/commands.ts'
import { isOnceAt, readOnce, VOID, withoutNumber } from '../../protocol/commands/session-lines.ts'
import { hasVerb } from '../../protocol/commands/table.ts'
import { BLOCK_SUMS, parseBlockSums } from '../keystore/block-sums.ts'
import { ItemStore } from '../keystore/item-store.ts'
import {
  KeystoreCorruptError,
  type KeystoreHeader,
  keyOfRecord,
  parseFirstLine,
  scanBlock,
} from '../keystore/keystore-file.ts'
import { StateMachine } from '../keystore/state-machine.ts'
import { findIntactEntries, type IntactLog } from '../log/intact-entries.ts'
import type { LogEntry } from '../log/record.ts'
import { voterIds } from '../raft/config.ts'
import { furthest, NO_ENTRY } from '../raft/term-runs.ts'
import type { Config, EntryId } from '../raft/types.ts'
import { intactHeader, newestConfig } from '../snapshots/only-copy.ts'
import { KEYSTORE, loadKeystore } from '../snapshots/restore.ts'

export interface Losses {
  /** The items of the keystore file that failed their checksums; null if it has none for its blocks. */
  readonly itemCount: number | null
  /** The lost entries after intact state; null if the log is gone, so that their number is unknown. */
  readonly entryCount: number | null
  /** When the entry before the first of them was written. */
  readonly afterMs: number
  readonly droppedCount: number
  readonly hasLostSettings: boolean
  readonly savedCount: number
}

export interface Salvaged {
  readonly machine: StateMachine
  readonly last: EntryId
  readonly losses: Losses
}

/**
 * @param fallback The configuration if none is intact; null to give up then.
 * @returns null if the group has other members that must store every write.
 */
export async function salvage(
  disk: Disk,
  at: string,
  clusterId: string,
  serverId: string,
  fallback: Config | null,
): Promise<Salvaged | null> {
  const header = await intactHeader(disk, at)
  const log = await findIntactEntries(disk, `${at}/log`, clusterId)
  const found = newestConfig(header, log)
  const config = found ?? fallback
  const isSoleVoter = config?.growth === 'on' && voterIds(config)[0] === serverId
  if (!config || (config.members.length !== 1 && !isSoleVoter)) return null
  const { machine, lostCount, hasSessions } = await salvageKeystore(disk, at, clusterId, header)
  const hasNoStart = !header && log.entries[0]?.index !== 1
  if (hasNoStart)
    machine.restore({ index: (log.entries[0]?.index ?? 1) - 1, timeMs: 0, flushAtMs: 0, config })
  const replay = new CautiousReplay(
    machine,
    log,
    lostCount === 0 && !hasNoStart,
    hasSessions && !hasNoStart,
  )
  for (const entry of log.entries) if (entry.index > machine.appliedIndex) replay.apply(entry)
  const hasNoLog = log.last.index < machine.appliedIndex
  replay.skipTo(hasNoLog ? machine.appliedIndex + 1 : log.last.index)
  const losses = {
    ...replay.finish(),
    ...(hasNoLog && { entryCount: null }),
    itemCount: hasNoStart ? null : lostCount,
    hasLostSettings: !found,
    savedCount: machine.items.count,
  }
  return { machine, last: furthest(log.last, header ?? NO_ENTRY), losses }
}

async function salvageKeystore(
  disk: Disk,
  at: string,
  clusterId: string,
  header: KeystoreHeader | null,
): Promise<{ machine: StateMachine; lostCount: number | null; hasSessions: boolean }> {
  const path = `${at}/${KEYSTORE}`
  const items = new ItemStore()
  try {
    const loaded = await loadKeystore(disk, path, clusterId, items)
    if (loaded.header) return { machine: loaded.machine, lostCount: 0, hasSessions: true }
  } catch (error) {
    if (!(error instanceof KeystoreCorruptError)) throw error
    items.clear()
    items.setEviction(undefined)
  }
  const machine = new StateMachine(items)
  if (!header) return { machine, lostCount: 0, hasSessions: true }
  machine.restore(header)
  const { firstLine, blocks } = parseBlockSums(
    (await disk.readFile(`${at}/${BLOCK_SUMS}`)) ?? NO_BYTES,
  )
  if (parseFirstLine(firstLine)?.header.index !== header.index || !(await disk.fileId(path)))
    return { machine, lostCount: null, hasSessions: false }
  const file = await disk.open(path, { create: false, readOnly: true })
  let lostCount = 0
  let hasSessions = false
  for (const { offset, bytes, itemCount, crc } of blocks) {
    const block = await file.read(offset, bytes).catch(() => NO_BYTES)
    if (crcHex(crc32(block)) !== crc) {
      lostCount += itemCount
      continue
    }
    hasSessions = itemCount === 0
    scanBlock(
      file,
      block,
      header,
      (record) => {
        items.set(keyOfRecord(record), {
          ...record,
          value: block.subarray(record.valueStart, record.valueEnd),
        })
      },
      (id, text) => machine.sessions.restore(id, text),
    )
  }
  await file.close()
  return { machine, lostCount, hasSessions }
}

class CautiousReplay {
  readonly #machine: StateMachine
  readonly #log: IntactLog
  readonly #hasAllItems: boolean
  /** While the sessions are intact, the state machine skips the same writes as it did originally. */
  #hasSessions: boolean
  /** The keys that were set or deleted since the last loss, and those whose values are in doubt. */
  readonly #certain = new Set<string>()
  readonly #doubtful = new Set<string>()
  /** The numbered writes so far, which stand in for lost sessions. */
  readonly #numbers = new Set<string>()
  #entryCount = 0
  #afterMs = 0
  #droppedCount = 0

  constructor(machine: StateMachine, log: IntactLog, hasAllItems: boolean, hasSessions: boolean) {
    this.#hasSessions = hasSessions
    this.#hasAllItems = hasAllItems
    this.#machine = machine
    this.#log = log
  }

  apply(entry: LogEntry): void {
    const { index, timeMs, body, config } = entry
    this.skipTo(index - 1)
    if (config) return void this.#machine.apply(entry)
    const lines = commandsIn(body).filter((line) => !hasVerb(line, 'by'))
    const memory = Buffer.concat(lines.map((line) => this.#admit(line)))
    if (this.#hasSessions) this.#machine.apply(entry)
    else this.#machine.apply({ index, timeMs, memory, bodyStart: 0, end: memory.length })
  }

  /** Passes over the lost entries up to this index. */
  skipTo(index: number): void {
    const { appliedIndex, timeMs, flushAtMs, flushes, cache, config, items } = this.#machine
    if (index <= appliedIndex) return
    const countBefore = items.count
    for (const { afterIndex, bytes } of this.#log.damage) {
      if (afterIndex > appliedIndex) break
      for (const word of bytes.toString('latin1').split(/[ \r\n]+/)) {
        if (word.length <= KEY_BYTES_MAX && items.find(word)) this.#doubtful.add(word)
      }
    }
    if (this.#machine.isCacheMode) items.evictAll()
    this.#droppedCount += countBefore - items.count
    this.#entryCount += index - appliedIndex
    this.#afterMs ||= timeMs
    this.#certain.clear()
    this.#hasSessions = false
    this.#machine.restore({ index, timeMs, flushAtMs, flushes, cache, config })
  }

  finish(): Pick<Losses, 'entryCount' | 'afterMs' | 'droppedCount'> {
    for (const key of this.#doubtful) if (this.#machine.items.delete(key)) this.#droppedCount++
    return {
      entryCount: this.#entryCount,
      afterMs: this.#afterMs,
      droppedCount: this.#droppedCount,
    }
  }

  /** @returns the line without its number. */
  #admit(line: Buffer): Buffer {
    const once = isOnceAt(line, 0) ? readOnce(line, 0) : null
    const command = withoutNumber(line)
    if (once) {
      const name = `${once.session} ${once.number}`
      if (this.#machine.sessions.hasSeen(once)) return VOID
      if (!this.#hasSessions && this.#numbers.has(name)) {
        // The first copy may have been refused, because it came before the write that it follows.
        if (once.after && hasKey(command, 0)) this.#doubtful.add(parseCommand(command).key)
        return VOID
      }
      this.#numbers.add(name)
    }
    if (!hasKey(command, 0)) return command
    const { verb, key, options } = parseCommand(command)
    if (verb === 'set' || (verb === 'delete' && options.size === 0)) {
      this.#certain.add(key)
      this.#doubtful.delete(key)
    } else if (verb !== 'touch' && verb !== 'get') {
      const isKnown =
        this.#certain.has(key) ||
        (this.#entryCount === 0 && (this.#hasAllItems || this.#machine.items.find(key)))
      // A write that has to follow another may have been refused.
      if (!isKnown || (once?.after && !this.#hasSessions)) this.#doubtful.add(key)
    }
    return command
  }
}

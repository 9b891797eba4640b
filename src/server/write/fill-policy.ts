/**
 * Decides which writes are fills, and may be acknowledged before they are durable; see
 * docs/internals/design/cache.md. Pure. fill-recognizer.ts supplies the facts, and cache/fills.ts sends
 * the early reply.
 *
 * The waiter, the log and the commands must all agree. They are asked in that order, which is the
 * order of their cost.
 */
import { MIB } from '../../protocol/bytes.ts'
import { hashOfCommand } from '../../protocol/commands/command-shard.ts'
import { type Command, commandsIn, parseCommand } from '../../protocol/commands/commands.ts'
import {
  isOnceAt,
  type Once,
  readOnce,
  withoutNumber,
} from '../../protocol/commands/session-lines.ts'
import { specAt } from '../../protocol/commands/table.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import type { Fill } from '../cache/fills.ts'
import { expiryOf, isExpired } from '../keystore/expiry.ts'
import type { Waiter } from '../requests/writes.ts'

/** While the unapplied entries are larger or older than this, fills wait like other writes. */
const UNAPPLIED_BYTES_MAX = 4 * MIB
const UNAPPLIED_MS_MAX = 500

export interface FillFacts {
  /** Whether this server leads, and has applied an entry of its term and the latest configuration. */
  readonly isSettled: boolean
  /** The age of the oldest unapplied entry; null if all entries are applied. */
  readonly unappliedMs: number | null
  readonly unappliedBytes: number
  readonly appliedIndex: number
  readonly logTimeMs: number
  /** @param epoch The version of the shard's hash ranges that the sender knew. */
  acceptsHash(hash: number, epoch: number): boolean
  isEvictableKey(key: string): boolean
  /** Whether the applied state has an item for this key. */
  hasItem(key: string): boolean
  /** Whether an unapplied entry writes a key with any of these hashes. */
  isAnyInFlight(hashes: readonly number[]): boolean
  /** Whether the session of this numbered write is certain to accept the write. */
  willBeApplied(once: Once): boolean
}

/** Reads that are pinned to a write need its position in the applied log. */
export function acceptsEarlyReply(waiter: Waiter, isCacheMode: boolean): boolean {
  return isCacheMode && waiter.mayBeProvisional === true && !waiter.hasPinnedReads
}

/** Whether the applied state is recent enough to judge a fill by. */
export function logAdmitsFills(facts: FillFacts): boolean {
  if (!facts.isSettled) return false
  const { unappliedMs } = facts
  if (unappliedMs === null) return true
  return unappliedMs <= UNAPPLIED_MS_MAX && facts.unappliedBytes <= UNAPPLIED_BYTES_MAX
}

/**
 * @param bytes One command, which may be numbered, or several plain sets.
 * @returns null unless every command is a fill.
 */
export function fillOf(
  facts: FillFacts,
  bytes: Buffer,
  waiter: Waiter,
  epoch: number,
): Fill | null {
  const once = isOnceAt(bytes, 0) ? readOnce(bytes, 0) : null
  // Other clients must not see it before the earlier writes of its connection.
  if (!once && waiter.client.loggedIndex > facts.appliedIndex) return null
  const commands = bytes.subarray(once?.end ?? 0)
  if (specAt(commands)?.effect !== 'creates' || (once && !facts.willBeApplied(once))) return null
  const hashes: number[] = []
  for (const command of commandsIn(commands).map(parseCommand)) {
    const hash = hashOf(command.key)
    if (hashes.includes(hash) || !createsEvictable(facts, command, hash, epoch)) return null
    hashes.push(hash)
  }
  return facts.isAnyInFlight(hashes) ? null : { waiter, hashes, once }
}

/**
 * The same for a forwarded batch that is certain to be applied with its entry.
 * @returns for each command the hash of its key, or null unless the command is a fill.
 */
export function fillsOfRun(
  facts: FillFacts,
  commands: readonly Buffer[],
  epoch: number,
): (number | null)[] {
  const hashes = commands.map((command) => hashOfCommand(withoutNumber(command)))
  return commands.map((command, at) => {
    const hash = hashes[at] ?? null
    if (hash === null || specAt(command)?.effect !== 'creates') return null
    if (hashes.indexOf(hash) < at) return null
    if (!createsEvictable(facts, parseCommand(command), hash, epoch)) return null
    return facts.isAnyInFlight([hash]) ? null : hash
  })
}

/** Whether losing this `set` or `add` is the same as evicting its item. */
function createsEvictable(
  facts: FillFacts,
  command: Command,
  hash: number,
  epoch: number,
): boolean {
  const { key, options, exptime } = command
  const { logTimeMs } = facts
  if (isExpired(expiryOf(exptime, logTimeMs), logTimeMs)) return false
  if (options.has('pin') || !facts.acceptsHash(hash, epoch)) return false
  return facts.isEvictableKey(key) && !facts.hasItem(key)
}

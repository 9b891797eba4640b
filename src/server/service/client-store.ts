/** The interface through which clients' connections use the server (`ClientGateway` implements it). */
import type { Users } from '../../auth/users.ts'
import type { Address } from '../../io/io.ts'
import type { Options } from '../../protocol/commands/commands.ts'
import type { Item } from '../keystore/arena.ts'
import type { GetResult } from '../keystore/changing-get.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import type { Items, ReadView } from '../requests/read-view.ts'
import { type Reader, readerOf } from '../requests/reads.ts'
import type { Waiter } from '../requests/writes.ts'
import type { Backup } from './backup.ts'
import type { Stats } from './stats.ts'

/** The parts of a long reply. What it returns in the end is the last line. */
export interface PartsOfReply extends Iterator<string, string> {
  /** If it is there, it is to be called before each `next`, and tells when that can be. */
  readonly prepare?: (done: () => void) => void
}

export interface ClientStore {
  readonly stats: Stats
  /** Longer values are refused. */
  readonly itemSizeMax: number
  /** @param command Valid only during the call. */
  write(command: Buffer, waiter: Waiter): void
  /**
   * Writes several plain sets, which share one outcome.
   * @param commands The sets, one after the other; valid only during the call.
   * @returns false if they can't be written together; then nothing has happened.
   */
  writeSets(commands: Buffer, waiter: Waiter): boolean
  /** This server's own items, which may be stale unless `canReadNow` or a barrier says otherwise. */
  readonly localView: ReadView
  /**
   * Calls the reader once its reads are linearizable in the view that it is given, by default `localView`.
   * It may keep the view, but items from other shards are in it only during the call.
   */
  barrier(reader: Reader): void
  /** Whether reads are linearizable right now; this holds until more input is taken in. */
  canReadNow(): boolean
  /** Whether some keys are another shard's. */
  readonly isDivided: boolean
  /** Whether a read of this key may have to wait for long, while other shards answer. */
  isTroubled(key: string): boolean
  /** Why this server can't even answer local reads, which may be out of date; null if it can. */
  readonly whyNothingHere: string | null
  /** What a get with these options would answer and change, if `item` is what the key has now. */
  preview(item: Item | undefined, options: Options): GetResult
  /**
   * The reply to `stats` and these words; a long one in parts.
   * @param prefix Lists have only the keys that begin with it.
   */
  statsReply(words: readonly string[], prefix?: string): string | PartsOfReply
  /** Only `stats settings` shows this level; it does not change what is logged. */
  setVerbosity(level: number): void
  setMemoryLimit(bytes: number): void
  readonly mayShutDown: boolean
  /** Ends this process. */
  shutDown(): void
  /** Whether clients have to say who they are: one of the `users`. */
  readonly needsAuth: boolean
  readonly users: Users | null
  /** Somebody at this address gave a wrong password, or the name of no user. */
  refusedLogin(from: Address): void
  /** Lines about the cluster, the last one `end`. */
  answer(question: 'get-servers' | 'status'): string
  /**
   * Removes a server from the cluster, now or as soon as possible.
   * @param isInsisted Whether its shard may be left with two voters, where there were more.
   * @returns lines that say which, the last one `end`.
   */
  remove(server: string, isInsisted?: boolean): string
  /**
   * Lets another voter lead in the place of this server.
   * @returns lines that say whether one does, the last one `end`.
   */
  handOver(server: string): string
  /**
   * Changes the longest value that the cluster takes.
   * @returns lines that say whether it is done, the last one `end`.
   */
  changeItemSizeMax(bytes: number): string
  /**
   * Changes how the cluster confirms reads: with a majority each time, or under a lease.
   * @returns lines that say whether it is done, the last one `end`.
   */
  changeReadMode(mode: string): string
  /**
   * Lets a server of this one's shard become a member of another shard.
   * @returns lines that say whether it has left, the last one `end`.
   */
  moveServer(server: string, shard: number): string
  /**
   * Divides the keys of the cluster anew, into so many shards.
   * @returns lines that say whether it is done, can't be, or goes on; the last one `end`.
   */
  changeShardCount(wanted: string): string
  /** Calls back once it is certain that no later leader has been elected; or with the reason why it is not. */
  confirmTerm(done: (failure: string | null) => void): void
  /** @throws Error with the reason, in one line. */
  openBackup(): Promise<Backup>
}

/** Calls back with the items in which to look this key up at once, or with the reason why it cannot be read. */
export function whenReadable(
  store: ClientStore,
  key: string,
  pace: ClientPace,
  done: (result: Items | string) => void,
): void {
  const confirmed = (failure: string | null, view = store.localView) => {
    const result = failure ?? view.itemsFor(key)
    if (result === null) whenReadable(store, key, pace, done)
    else done(result)
  }
  store.barrier(readerOf(confirmed, pace, () => [key]))
}

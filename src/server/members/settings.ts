/**
 * Reads and changes the settings of a cluster. They are a part of its configuration, which all
 * members have from the log.
 *
 * In: the value that somebody wants. Out: the value that holds; and, as the leader, a proposal.
 * Whoever wants a change asks again until it is done.
 */
import type { Logger } from '../../io/logger.ts'
import type { ReadMode } from '../../protocol/cluster/status.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import { ITEM_SIZE_MAX } from '../../protocol/commands/commands.ts'
import type { LogEntry } from '../log/record.ts'
import { refusalText, WHY_OLDER, whyNotLeader } from '../peers/refusals.ts'
import { configProtocol } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config } from '../raft/types.ts'

/** Whether a setting has the wanted value and will keep it; if not, why not yet. */
export interface Changed {
  readonly isDone: boolean
  readonly why: string
}

interface SettingChange {
  readonly isSo: boolean
  readonly is: string
  /** The protocol version that all members have to speak for this change. */
  readonly protocol: number
  readonly next: (config: Config) => Config
  /** What this server's log messages say about the change. */
  readonly news: string
}

export class Settings {
  readonly #raft: Raft<LogEntry>
  readonly #logger: Logger

  constructor(raft: Raft<LogEntry>, logger: Logger) {
    this.#raft = raft
    this.#logger = logger
  }

  /** Longer values are refused. */
  get itemSizeMax(): number {
    return this.#raft.config.itemSizeMax ?? ITEM_SIZE_MAX
  }

  changeItemSizeMax(bytes: number): Changed {
    return this.#change({
      isSo: this.itemSizeMax === bytes,
      is: `${bytes} bytes`,
      protocol: SINCE.commands,
      next: (config) => ({ ...config, itemSizeMax: bytes }),
      news: `values may have ${bytes} bytes from now on`,
    })
  }

  get readMode(): ReadMode {
    return this.#raft.config.reads ?? 'quorum'
  }

  changeReadMode(mode: ReadMode): Changed {
    return this.#change({
      isSo: this.readMode === mode,
      is: mode,
      protocol: SINCE.leases,
      next: ({ reads: _, ...rest }) => (mode === 'lease' ? { ...rest, reads: mode } : rest),
      news: `the read mode is ${mode} from now on`,
    })
  }

  #change({ isSo, is, protocol, next, news }: SettingChange): Changed {
    const raft = this.#raft
    if (raft.role !== 'leader') return { isDone: false, why: whyNotLeader(raft.leaderId) }
    const isCommitted = (raft.log.config?.index ?? 0) <= raft.log.commitIndex
    if (isSo) return { isDone: isCommitted, why: isCommitted ? is : 'not committed yet' }
    if (configProtocol(raft.config) < protocol) return { isDone: false, why: WHY_OLDER }
    const proposed = raft.proposeConfig(next(raft.config))
    if ('refused' in proposed) return { isDone: false, why: refusalText(proposed.refused) }
    this.#logger.info({ term: raft.term }, news)
    return { isDone: false, why: 'not committed yet' }
  }
}

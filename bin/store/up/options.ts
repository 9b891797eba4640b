/** The flags of `raftcached up`. */
import type { SecurityFlags } from '../../lib/credentials/security.ts'
import type { ClientsFlags } from '../../lib/service-flags.ts'

export interface UpOptions extends SecurityFlags, ClientsFlags {
  readonly servers: number
  readonly shards?: number
  /** The replication factor, from `--replicas` or `--copies`. */
  readonly copies?: number
  readonly data: string
  /** The listen address for clients. Peer traffic stays on this machine. */
  readonly cip: string
  readonly advertiseCip?: string
  readonly cport: number
  readonly sport: number
  readonly lbcport: number
  readonly lbsport: number
  /** If absent, each member uses its default port, or runs without HTTP if that is in use. */
  readonly hport?: number
  readonly lbhport?: number
  /** The proxy's port; 0 for none. */
  readonly proxy?: number
  readonly memoryLimit?: number
  readonly diskReserve?: number
  readonly restart: boolean
}

/** The flags of `store up`. */
import type { GuardFlags } from '../../lib/credentials/security.ts'
import type { ClientsFlags } from '../../lib/service-flags.ts'

export interface UpOptions extends GuardFlags, ClientsFlags {
  readonly servers: number
  readonly shards?: number
  readonly copies?: number
  readonly data: string
  /** The address at which members listen to clients. They reach each other only on this machine. */
  readonly cip: string
  /** The address that clients are told, if it differs from `cip`. */
  readonly advertiseCip?: string
  readonly cport: number
  readonly sport: number
  readonly lbcport: number
  readonly lbsport: number
  /** Absent: the members' own defaults, which give way where a port is taken. */
  readonly hport?: number
  readonly lbhport?: number
  readonly memoryLimit?: number
  readonly diskReserve?: number
  readonly restart: boolean
}

/** Everything that a client connection may use of its server. */
import type { Users } from '../../auth/users.ts'
import type { Stream, StreamHandler } from '../../io/io.ts'
import type { Administration } from './administration.ts'
import type { Audit } from './audit.ts'
import type { Backups } from './backup.ts'
import type { ClientStore } from './client-store.ts'
import type { Reports } from './reports.ts'

export type OpenTunnel = (address: string, handler: StreamHandler) => Stream | null

export interface ClientServices {
  /** Present in a token cluster. */
  readonly openTunnel?: OpenTunnel | undefined
  /** Called just before a connection is reset because of `--close-when-isolated`. */
  readonly onReset?: () => void
  readonly store: ClientStore
  readonly admin: Pick<Administration, 'run' | 'confirmTerm' | 'pauseWrites' | 'shutDown'>
  readonly reports: Pick<Reports, 'statsReply' | 'answer' | 'discover'>
  readonly backups: Pick<Backups, 'open'>
  /** null if no login is required. */
  readonly users: Users | null
  readonly audit: Audit
}

/**
 * The proxy's audit trail, which adds the clients' addresses to that of the servers.
 *
 * A request is logged before it is forwarded, but only a server knows whether its user may make it.
 * So the entries of a user are rate-limited until a server has permitted one of the user's requests.
 * An entry that was held back is logged when the reply shows that the request was permitted.
 */
import type { Clock, Timers } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { type Actor, Audit, EntryQuota } from '../server/service/audit.ts'

const ADMINS_MAX = 1_000

export class ProxyAudit extends Audit {
  /** The users whose last administrative request was permitted. */
  readonly #admins = new Set<string>()
  readonly #unconfirmed: EntryQuota

  constructor(io: { readonly clock: Clock; readonly timers: Timers }, logger: Logger) {
    super(io, logger)
    this.#unconfirmed = new EntryQuota(io.timers)
  }

  /** Logs an administrative request. @returns a function to call with the start of the reply. */
  forward(actor: Actor, action: string): (reply: string) => void {
    const { user } = actor
    const log = (): void => this.record(actor, action, 'forwarded to the cluster')
    const isLogged = user === null || this.#admins.has(user) || this.#unconfirmed.take()
    if (isLogged) log()
    return (reply) => {
      if (user === null) return
      // The proxy reports its own failures as errors too, so only success proves a permission.
      const error = errorReplyOf(reply.split('\r\n', 1)[0] ?? '')
      if (error?.kind === 'denied') {
        this.#admins.delete(user)
        this.denied(actor, action, error.reason)
      } else if (!error) {
        if (this.#admins.size >= ADMINS_MAX) this.#admins.clear()
        this.#admins.add(user)
        if (!isLogged) log()
      }
    }
  }
}

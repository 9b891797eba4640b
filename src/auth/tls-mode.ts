/** Summarizes the TLS settings of a process for its status. */
import type { Clock, ServerTls } from '../io/io.ts'
import type { ClientAccess } from '../protocol/cluster/status.ts'

export function tlsStatusOf(tls: ServerTls | undefined, clock: Clock): ClientAccess {
  if (!tls) return { tls: 'off' }
  const { ca, expiresMs } = tls.current
  return {
    tls: tls.acceptsPlain ? 'optional' : ca ? 'mutual' : 'required',
    ...(expiresMs && { certificateLeftS: Math.floor((expiresMs - clock.wallMs()) / 1_000) }),
  }
}

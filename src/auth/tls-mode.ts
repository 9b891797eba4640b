/** Summarizes the TLS settings of a process for its status. */
import type { ServerTls } from '../io/io.ts'
import type { TlsMode } from '../protocol/cluster/status.ts'

export function tlsModeOf(tls: ServerTls | undefined): TlsMode {
  if (!tls) return 'off'
  if (tls.acceptsPlain) return 'optional'
  return tls.current.ca ? 'mutual' : 'required'
}

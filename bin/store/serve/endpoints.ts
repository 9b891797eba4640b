/** Where `raftcached serve` accepts clients, given its options and the sockets from systemd. */

import { explain } from '../../../src/admin/explain.ts'
import { type Endpoints, openBeyond } from '../../../src/io/endpoints.ts'
import type { InheritedSockets } from '../../../src/io/inherited-sockets.ts'
import { addressText } from '../../../src/io/io.ts'
import { withInherited } from '../../lib/endpoints.ts'
import { io } from '../../lib/io.ts'
import type { ResolvedFlags } from './flags.ts'

export interface ServeEndpoints extends Endpoints {
  readonly areSocketsKept: boolean
  /** How the sockets contradict the options; null if they agree. */
  readonly warning: string | null
}

/** A conflict with the file of `--config` is no error, because other programs edit memcached's file. */
export async function serveEndpoints(
  configured: Endpoints,
  flags: ResolvedFlags,
  inherited: InheritedSockets | null,
): Promise<ServeEndpoints> {
  try {
    const endpoints = await withInherited(
      configured,
      'listen' in flags.given || 'cport' in flags.given,
      inherited,
    )
    const isNarrowed = inherited && (flags.listen || flags.socket)
    const open = isNarrowed ? await openBeyond(io, inherited, configured) : []
    const warning = `the service manager has opened ${open.map(addressText).join(', ')}, which the options do not name: correct ListenStream= in the socket unit, and restart that unit`
    return { ...endpoints, warning: open.length > 0 ? warning : null }
  } catch (error) {
    if (!inherited || flags.overridesAddress) throw error
    return { ...inherited, areSocketsKept: true, warning: explain(error) }
  }
}

/** Where a server or a proxy accepts clients. */

import type { Endpoints } from '../../src/io/endpoints.ts'
import { besideInherited } from '../../src/io/endpoints.ts'
import { assertSocketPath, inheritSockets, io } from './io.ts'

/**
 * Sockets from the service manager replace the defaults. Endpoints that the operator gave are opened
 * in addition, unless those sockets cover them.
 * @param areAddressesGiven Whether `configured.addresses` are more than a default.
 */
export async function withInherited(
  configured: Endpoints,
  areAddressesGiven: boolean,
  inherited = inheritSockets(),
): Promise<Endpoints & { readonly areSocketsKept: boolean }> {
  if (configured.path !== undefined && inherited?.path === undefined)
    assertCreatable(configured.path, Boolean(inherited))
  if (inherited)
    return {
      ...(await besideInherited(io, inherited, configured, areAddressesGiven)),
      areSocketsKept: true,
    }
  return { ...configured, areSocketsKept: false }
}

function assertCreatable(path: string, hasSocketUnit: boolean): void {
  try {
    assertSocketPath(path)
  } catch (error) {
    const advice = hasSocketUnit
      ? `; under systemd, set ListenStream=${path} in the socket unit`
      : ''
    throw new Error(`${(error as Error).message}${advice}`)
  }
}

/** Combines the flags and variables of `raftcached serve` with the file of `--config`. */

import type { Command } from 'commander'
import type { Address } from '../../../src/io/io.ts'
import { parseConfigFile } from '../../../src/options/config-file.ts'
import { givenOptions } from '../../../src/options/parser.ts'
import { prefixWarnings } from '../../../src/options/prefixes.ts'
import type { ServeFlags } from '../../../src/options/table.ts'
import { defaultsOf } from '../../../src/options/table.ts'
import { readSecretFile } from '../../lib/credentials/secret-file.ts'
import { environmentWarnings } from '../../lib/environment-warnings.ts'
import { io } from '../../lib/io.ts'
import { cgroupWarning } from '../../lib/memory-limit.ts'

export interface ResolvedFlags extends ServeFlags {
  /** What a flag, a variable or the file has set, without the defaults. */
  readonly given: Partial<ServeFlags>
  /** Whether a flag or a variable gives an address or a socket. */
  readonly overridesAddress: boolean
}

export async function resolveFlags(command: Command): Promise<ResolvedFlags> {
  const overrides = givenOptions(command)
  const { config: path } = overrides
  const inFile =
    path === undefined ? {} : parseConfigFile(await readSecretFile(io.disk, path, '--config'), path)
  const given = { ...inFile, ...overrides }
  return {
    ...defaultsOf('serve'),
    ...given,
    // A release ignored the variable, so it must not fail a start without a certificate.
    tlsOptional: given.tlsOptional === true && given.tlsCert !== undefined,
    given,
    overridesAddress: ['listen', 'cport', 'socket'].some((name) => name in overrides),
  }
}

/** The settings that are valid, but probably not what the operator meant. */
export async function flagWarnings(flags: ResolvedFlags): Promise<string[]> {
  const isWithoutTls = flags.given.tlsOptional && !flags.tlsOptional
  return [
    ...(await environmentWarnings('serve')),
    ...prefixWarnings(flags, Boolean(flags.cluster ?? flags.join)),
    isWithoutTls
      ? '--tls-optional has no effect without a certificate: add --tls-cert and --tls-key'
      : null,
    cgroupWarning('-m', flags),
  ].filter((warning) => warning !== null)
}

export function assertHttpPort({ hip, hport }: ServeFlags, listen: readonly Address[]): void {
  if (!listen.some(({ host, port }) => host === hip && port === hport)) return
  throw new Error(`--hport ${hport} is the port for clients: choose another`)
}

export function assertCompatible(flags: ServeFlags): void {
  const { disableEvictions, evict, cacheMode, volatileCache, persistSessions, whenFull } = flags
  if (disableEvictions && whenFull === 'evict')
    throw new Error('-M turns eviction off: remove either -M or --when-full evict')
  const isNone = evict?.[0] === 'none'
  if (disableEvictions && evict && !isNone)
    throw new Error('-M turns eviction off: remove either -M or --evict')
  if (!disableEvictions && !isNone) return
  const off = disableEvictions ? '-M' : '--evict none'
  if (persistSessions)
    throw new Error(
      `with ${off}, every key survives a restart: remove either ${off} or --persist-sessions`,
    )
  if (cacheMode) throw new Error(`cache mode needs eviction: remove either ${off} or --cache-mode`)
  if (volatileCache) {
    throw new Error(`a volatile cache needs eviction: remove either ${off} or --volatile-cache`)
  }
}

/** Combines the flags and variables of `raftcached serve` with the file of `--config`. */

import type { Command } from 'commander'
import type { Address } from '../../../src/io/io.ts'
import { givenOptions } from '../../../src/options/parser.ts'
import type { FlagName, ServeFlags } from '../../../src/options/table.ts'
import { defaultsOf, variableOf } from '../../../src/options/table.ts'
import { editedFile, readConfigFile } from './config-file.ts'

export interface ResolvedFlags extends ServeFlags {
  /** What a flag, a variable or the file has set, without the defaults. */
  readonly given: Partial<ServeFlags>
  /** Whether a flag or a variable gives an address or a socket. */
  readonly overridesAddress: boolean
  readonly inFile: Partial<ServeFlags>
  readonly fileWarnings: readonly string[]
  /** The variable that has set each option. */
  readonly variables: ReadonlyMap<string, string>
}

export async function resolveFlags(command: Command): Promise<ResolvedFlags> {
  const overrides = givenOptions(command)
  const fileWarnings: string[] = []
  const inFile = await readConfigFile(overrides, (warning) => fileWarnings.push(warning))
  const variables = variablesInUse(command)
  const given = { ...inFile, ...overrides }
  // memcached accepts a new -M, which protects the items, so the modes of a takeover give way.
  if (inFile.disableEvictions && !given.check) {
    const names = optionsThatEvict(given).filter((name) => variables.has(name))
    for (const name of names) delete given[name]
    if (names.length > 0 && !isClustered(given)) {
      fileWarnings.push(
        `-M in ${editedFile(given.config ?? '')} turns eviction off, and overrides ${names.map((name) => variableOf('serve', name)).join(', ')}: remove one or the other`,
      )
    }
  }
  return {
    ...defaultsOf('serve'),
    ...given,
    // A release ignored the variable, so it must not fail a start without a certificate.
    tlsOptional: given.tlsOptional === true && given.tlsCert !== undefined,
    given,
    inFile,
    fileWarnings,
    variables,
    overridesAddress: ['listen', 'cport', 'socket'].some((name) => name in overrides),
  }
}

export function isClustered({ cluster, peers, join }: Partial<ServeFlags>): boolean {
  return Boolean(cluster ?? peers ?? join)
}

function variablesInUse(command: Command): Map<string, string> {
  const options = command.options.filter(
    (option) => option.envVar && command.getOptionValueSource(option.attributeName()) === 'env',
  )
  return new Map(options.map((option) => [option.attributeName(), option.envVar ?? '']))
}

function optionsThatEvict(flags: Partial<ServeFlags>): (FlagName & keyof ServeFlags)[] {
  const names = ['cacheMode', 'volatileCache', 'persistSessions', 'whenFull', 'evict'] as const
  return names.filter((name) => flags[name] && !['refuse', 'none'].includes(String(flags[name])))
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

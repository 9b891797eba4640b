/** The flags that select a command's cluster and credentials. */

import type { Command } from 'commander'
import type { ClientSecurity, ClusterAccess } from '../../src/admin/cluster.ts'
import { withLogin } from '../../src/client/login.ts'
import { withTls } from '../../src/client/tls.ts'
import type { Address, Disk, Io } from '../../src/io/io.ts'
import { addressText } from '../../src/io/io.ts'
import { socketPathOf, throughSocket } from '../../src/io/unix-address.ts'
import { STANDALONE } from '../../src/options/defaults.ts'
import { addTableOption } from '../../src/options/parser.ts'
import type { FlagsOf } from '../../src/options/table.ts'
import { defaultsOf, optionsOf } from '../../src/options/table.ts'
import { shellWord } from '../../src/protocol/words.ts'
import { firstLogin, readAuthFile } from './credentials/auth-file.ts'
import { printWarning, warningAbout } from './credentials/secret-file.ts'
import { readClientTls } from './credentials/tls-files.ts'
import { io as realIo } from './io.ts'
import { localServiceAddress } from './local-service.ts'
import { whyNoServer } from './no-server.ts'
import { isOnlyStandalone, isRefused } from './standalone.ts'
import { explainingRefusals, whyServiceStopped } from './stopped-service.ts'

const LOCAL_BALANCER: Address = balancersOf(defaultsOf('client'))[0] as Address

export type ClusterFlags = FlagsOf<'client'>

/** @param onlyWith The attribute name of a flag without which the command contacts no cluster. */
export function addClusterFlags(command: Command, serverHelp?: string, onlyWith?: string): Command {
  for (const option of optionsOf('client')) {
    const help = option.name === 'server' && serverHelp ? serverHelp : option.help
    addTableOption(command, { ...option, help })
  }
  return command.hook('preAction', async () => {
    if (onlyWith !== undefined && !command.getOptionValue(onlyWith)) return
    warnAbout(command.opts().authFile)
    await defaultToStandalone(command)
  })
}

export function addCredentialFlags(command: Command): Command {
  for (const option of optionsOf('client')) {
    if (option.group === 'security') addTableOption(command, option)
  }
  return command
}

/** The flags of `addClusterFlags` that were typed, for repeating them in another command line. */
export function typedClusterFlags(command: Command): string {
  const textOfValue = (value: string | number | Address): string =>
    typeof value === 'object' ? (socketPathOf(value) ?? addressText(value)) : String(value)
  const words = command.options.flatMap((option) => {
    const { long = '' } = option
    const name = option.attributeName()
    const isTyped = command.getOptionValueSource(name) === 'cli'
    if (!isTyped || !/^--(server|lb|auth-file|tls)/.test(long)) return []
    const value = command.getOptionValue(name)
    return value === true ? [long] : [long, shellWord([value].flat().map(textOfValue).join())]
  })
  return words.join(' ')
}

function isAddressGiven(command: Command): boolean {
  const isGiven = (name: string) => (command.getOptionValueSource(name) ?? 'default') !== 'default'
  return ['server', 'lb', 'lbip', 'lbport'].some(isGiven)
}

/** If no address is given and no local load balancer runs, uses a local `raftcached serve`. */
export async function defaultToStandalone(command: Command): Promise<void> {
  if (isAddressGiven(command)) return
  const { lbip: host, lbport: port } = command.opts<BalancersFlags>()
  const service = localServiceAddress()
  const isAtDefault = await isOnlyStandalone(realIo, { host, port }, STANDALONE, Boolean(service))
  const server = isAtDefault ? STANDALONE : service
  if (server && (isAtDefault || (await isRefused(realIo, { host, port })))) {
    command.setOptionValueWithSource('server', server, 'default')
  }
}

/** Warns on standard error if a file of passwords or keys is world-readable. */
export function warnAbout(path: string | undefined, what?: string): void {
  const warning = path === undefined ? null : warningAbout(path, what)
  if (warning !== null) printWarning(warning)
}

export async function clusterOf(plain: Io, flags: ClusterFlags): Promise<ClusterAccess> {
  return clusterWith(plain, flags, await readCredentials(plain.disk, flags, printWarning))
}

export async function readCredentials(
  disk: Disk,
  flags: ClusterFlags,
  warn?: (warning: string) => void,
): Promise<ClientSecurity> {
  const { authFile: path } = flags
  const login = path === undefined ? null : firstLogin(await readAuthFile(disk, path, warn), path)
  return { login, tls: await readClientTls(disk, flags) }
}

/** Reaches a Unix socket too, and says why a default address fails. A stopped service is the better reason. */
export function ioToReach(plain: Io, { server, lb }: ClusterFlags): Io {
  const defaults = lb ? [] : [LOCAL_BALANCER, STANDALONE]
  const why = async () => (localServiceAddress() ? null : whyServiceStopped(plain.disk))
  const io = explainingRefusals(plain, lb || server ? [] : [LOCAL_BALANCER], () =>
    whyNoServer(plain, LOCAL_BALANCER),
  )
  return throughSocket(explainingRefusals(io, defaults, why), server)
}

export function clusterWith(
  plain: Io,
  flags: ClusterFlags,
  { login, tls }: ClientSecurity,
): ClusterAccess {
  const io = withTls(ioToReach(plain, flags), tls && (() => tls))
  const servers = withLogin(io, login)
  if (flags.server) return { asked: [flags.server], whom: 'server', io: servers, servers, login }
  return { asked: balancersOf(flags), whom: 'load balancer', io, servers }
}

/** The load balancers that `--lb` names, or else the one from `--lbip` and `--lbport`. */
export function balancersOf(flags: BalancersFlags): readonly Address[] {
  return flags.lb ?? [{ host: flags.lbip, port: flags.lbport }]
}

export type BalancersFlags = Pick<ClusterFlags, 'lb' | 'lbip' | 'lbport'>

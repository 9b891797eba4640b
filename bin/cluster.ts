/** Finds the cluster that a command is for, from its flags, and the login for its servers. */
import type { Command } from 'commander'
import type { Whom } from '../src/client/balancer-client.ts'
import { type Login, withLogin } from '../src/client/login.ts'
import type { Address, Disk, Io } from '../src/io/io.ts'
import { printableMessage } from '../src/server/inspect/printable.ts'
import { firstLogin, readAuthFile } from './auth-file.ts'
import { addBalancersFlags, type BalancersFlags, balancersOf, parseAddress } from './run.ts'
import { warningAbout } from './secret-file.ts'

export interface Cluster {
  /** The load balancers to ask, or one server instead. */
  readonly asked: readonly Address[]
  readonly whom: Whom
  /** The Io to reach `asked` with. */
  readonly io: Io
  /** The Io to reach servers with; it logs in. */
  readonly servers: Io
}

export interface ClusterFlags extends BalancersFlags {
  readonly server?: Address
  readonly authFile?: string
}

export function addClusterFlags(
  command: Command,
  serverHelp = 'ask this server instead of a load balancer',
): Command {
  addBalancersFlags(command, 5002, 'clients').option(
    '--server <host:port>',
    serverHelp,
    parseAddress,
  )
  return addLoginFlag(command)
}

export function addLoginFlag(command: Command): Command {
  return command
    .option('--auth-file <path>', 'log in to servers as the first user of this file')
    .hook('preAction', () => warnAbout(command.opts().authFile))
}

/** Says on standard error if others can read the file of passwords. */
export function warnAbout(authFile: string | undefined): void {
  const warning = authFile === undefined ? null : warningAbout(authFile)
  if (warning !== null) process.stderr.write(`warning: ${printableMessage(warning)}\n`)
}

export async function clusterOf(io: Io, flags: ClusterFlags): Promise<Cluster> {
  const servers = withLogin(io, await loginOf(io.disk, flags.authFile))
  if (flags.server) return { asked: [flags.server], whom: 'server', io: servers, servers }
  return { asked: balancersOf(flags), whom: 'load balancer', io, servers }
}

export async function loginOf(disk: Disk, path: string | undefined): Promise<Login | null> {
  return path === undefined ? null : firstLogin(await readAuthFile(disk, path), path)
}

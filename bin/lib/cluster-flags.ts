/** Finds the cluster that a command is for, from its flags, and the login for its servers. */

import type { Command } from 'commander'
import type { Cluster } from '../../src/admin/cluster.ts'
import { type Login, withLogin } from '../../src/client/login.ts'
import { withTls } from '../../src/client/tls.ts'
import type { Address, ClientTls, Disk, Io } from '../../src/io/io.ts'
import { firstLogin, readAuthFile } from './credentials/auth-file.ts'
import { printWarning, warningAbout } from './credentials/secret-file.ts'
import { readClientTls, type TlsFlags } from './credentials/tls-files.ts'
import { addBalancersFlags, type BalancersFlags, balancersOf, parseAddress } from './flags.ts'

export interface ClusterFlags extends BalancersFlags, TlsFlags {
  readonly tls?: boolean
  readonly server?: Address
  readonly authFile?: string
}

export function addClusterFlags(
  command: Command,
  serverHelp = 'ask this server instead of a load balancer',
): Command {
  return addBalancersFlags(command, 5002, 'clients')
    .option('--server <host:port>', serverHelp, parseAddress)
    .option('--auth-file <path>', 'log in to servers as the first user of this file')
    .option('--tls', 'speak TLS; the three below say so too')
    .option('--tls-ca <path>', "the authority that has signed the servers' certificates (PEM)")
    .option('--tls-cert <path>', 'a certificate for servers that want one')
    .option('--tls-key <path>', 'its private key')
    .hook('preAction', () => warnAbout(command.opts().authFile))
}

/** Says on standard error if others can read a file of passwords or keys. */
export function warnAbout(path: string | undefined, what?: string): void {
  const warning = path === undefined ? null : warningAbout(path, what)
  if (warning !== null) printWarning(warning)
}

export async function clusterOf(plain: Io, flags: ClusterFlags): Promise<Cluster> {
  return clusterWith(plain, flags, await readWayIn(plain.disk, flags, printWarning))
}

/** What a command needs to be let in. */
export interface WayIn {
  readonly login: Login | null
  readonly tls: ClientTls | null
}

export async function readWayIn(
  disk: Disk,
  flags: ClusterFlags,
  warn?: (warning: string) => void,
): Promise<WayIn> {
  const { authFile: path } = flags
  const login = path === undefined ? null : firstLogin(await readAuthFile(disk, path, warn), path)
  return { login, tls: await readClientTls(disk, flags) }
}

export function clusterWith(plain: Io, flags: ClusterFlags, { login, tls }: WayIn): Cluster {
  const io = withTls(plain, tls && (() => tls))
  const servers = withLogin(io, login)
  if (flags.server) return { asked: [flags.server], whom: 'server', io: servers, servers }
  return { asked: balancersOf(flags), whom: 'load balancer', io, servers }
}

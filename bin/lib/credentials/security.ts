/** Reads the files that say who gets in to a server or a load balancer, and keeps up with their changes. */
import type { Command } from 'commander'
import { ClusterKeys } from '../../../src/auth/cluster-keys.ts'
import { Users } from '../../../src/auth/users.ts'
import { withTls } from '../../../src/client/tls.ts'
import { type Address, describeRemote, type Io, type ServerTls } from '../../../src/io/io.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { asClient, certificatesIn } from '../../../src/io/tls.ts'
import { readAuthFile } from './auth-file.ts'
import { readKeyFile } from './key-file.ts'
import { warningAbout } from './secret-file.ts'
import { readCertificates, type TlsFlags, tlsPaths } from './tls-files.ts'
import { watchFiles } from './watched-files.ts'

const HANDSHAKE_LOG_PAUSE_MS = 60_000

export interface KeyFlags {
  readonly clusterKey?: string
  readonly acceptPlain?: boolean
}

export interface GuardFlags extends KeyFlags, TlsFlags {
  readonly tlsOptional?: boolean
}

export function addKeyFlags(command: Command): Command {
  return command
    .option('--cluster-key <path>', 'only who has a key of this file is a member: store keygen')
    .option('--accept-plain', 'members without a key count too, while one is brought in')
}

export function addGuardFlags(command: Command): Command {
  return addKeyFlags(command)
    .option('--tls-cert <path>', 'clients and HTTP speak TLS, with this certificate (PEM)')
    .option('--tls-key <path>', 'its private key')
    .option('--tls-ca <path>', 'clients need a certificate that this authority has signed')
    .option('--tls-optional', 'clients without TLS are served too, while it is brought in')
}

export async function watchKeys(
  { disk }: Io,
  logger: Logger,
  { clusterKey: path, acceptPlain = false }: KeyFlags,
): Promise<ClusterKeys | undefined> {
  if (path === undefined) {
    if (acceptPlain) throw new Error('--accept-plain means nothing without --cluster-key: add that')
    return undefined
  }
  const texts = await watchFiles(logger, {
    paths: [path],
    read: () => readKeyFile(disk, path),
    onChange(next): string {
      keys.replace(next)
      return `${path} was read again: sends with key ${keys.first.id}, accepts ${keys.ids.join(', ')}`
    },
  })
  const keys = new ClusterKeys(texts, acceptPlain)
  warnIfOpen(logger, path, 'keys')
  if (acceptPlain) {
    logger.warn(
      {},
      'everybody can pass for a member: once all have the key, leave out --accept-plain',
    )
  }
  return keys
}

export interface WatchedTls {
  readonly tls: ServerTls | undefined
  /** With which this process reaches the clients' ports of its cluster. */
  readonly io: Io
}

export async function watchTls(io: Io, logger: Logger, flags: GuardFlags): Promise<WatchedTls> {
  const { tlsCert = '', tlsKey = '', tlsOptional: acceptsPlain = false } = flags
  const paths = tlsPaths(flags)
  if (paths.length === 0 && !acceptsPlain) return { tls: undefined, io }
  const current = await watchFiles(logger, {
    paths,
    read: () => readCertificates(io.disk, flags),
    onChange(next): string {
      tls.current = next
      own = asClient(next)
      warnIfInvalid(io, logger, tlsCert, next.cert)
      return `${tlsCert} was read again: valid until ${certificatesIn(next.cert)[0]?.validTo}`
    },
  })
  const tls = { current, acceptsPlain, onHandshakeFailed: createHandshakeLog(io, logger) }
  let own = asClient(current)
  warnIfInvalid(io, logger, tlsCert, current.cert)
  warnIfOpen(logger, tlsKey, 'key')
  if (acceptsPlain && current.ca) {
    logger.warn(
      {},
      'clients get in without a certificate, in the clear: once all speak TLS, leave out --tls-optional',
    )
  }
  return { tls, io: withTls(io, () => own) }
}

/** Logs each cause at most once a minute, so that a port scan neither fills the log nor hides other causes. */
function createHandshakeLog({ clock }: Io, logger: Logger): (from: Address, cause: string) => void {
  const causes = new Map<string, { readonly loggedMs: number; skippedCount: number }>()
  return (from, cause) => {
    const nowMs = clock.monotonicMs()
    const last = causes.get(cause)
    if (last && nowMs - last.loggedMs < HANDSHAKE_LOG_PAUSE_MS) return void last.skippedCount++
    causes.set(cause, { loggedMs: nowMs, skippedCount: 0 })
    const more = last?.skippedCount ? ` (and ${last.skippedCount} more since the last report)` : ''
    logger.warn({}, `TLS handshake with ${describeRemote(from)} failed${more}: ${cause}`)
  }
}

export async function watchUsers({ disk }: Io, logger: Logger, path: string): Promise<Users> {
  const accounts = await watchFiles(logger, {
    paths: [path],
    read: () => readAuthFile(disk, path, (warning) => logger.warn({}, warning)),
    onChange(next): string {
      users.replace(next)
      return `${path} was read again: ${next.length} ${next.length === 1 ? 'user' : 'users'}`
    },
  })
  const users = new Users(accounts)
  warnIfOpen(logger, path, 'passwords')
  return users
}

function warnIfInvalid({ clock }: Io, logger: Logger, path: string, pem: Buffer): void {
  const { validFrom = '', validTo = '' } = certificatesIn(pem)[0] ?? {}
  if (clock.wallMs() < Date.parse(validFrom) || clock.wallMs() > Date.parse(validTo)) {
    logger.warn({}, `${path} is valid from ${validFrom} until ${validTo}: clients refuse it now`)
  }
}

function warnIfOpen(logger: Logger, path: string, what: string): void {
  // `store up` has said it for all of its members.
  const warning = process.send ? null : warningAbout(path, what)
  if (warning !== null) logger.warn({}, warning)
}

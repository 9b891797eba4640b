/** Loads the cluster keys, TLS certificates and users of a process, and reloads them on change. */
import { ClusterKeys } from '../../../src/auth/cluster-keys.ts'
import { Users } from '../../../src/auth/users.ts'
import { withTls } from '../../../src/client/tls.ts'
import { type Address, addressText, type Io, type ServerTls } from '../../../src/io/io.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { asClient, certificatesIn } from '../../../src/io/tls.ts'
import type { ServerFlags } from '../../../src/options/table.ts'
import { counted } from '../../../src/protocol/words.ts'
import { readAuthFile } from './auth-file.ts'
import { readKeyFile } from './key-file.ts'
import { warningAbout } from './secret-file.ts'
import { readCertificates, type TlsFlags, tlsPaths } from './tls-files.ts'
import { watchFiles } from './watched-files.ts'

const HANDSHAKE_LOG_PAUSE_MS = 60_000

export type KeyFlags = Pick<ServerFlags, 'clusterKey' | 'acceptPlain'>
export type SecurityFlags = KeyFlags & TlsFlags & Pick<ServerFlags, 'tlsOptional'>

export async function watchKeys(
  { disk }: Io,
  logger: Logger,
  { clusterKey: path, acceptPlain = false }: KeyFlags,
): Promise<ClusterKeys | undefined> {
  if (path === undefined) {
    if (acceptPlain) throw new Error('--accept-plain requires --cluster-key')
    return undefined
  }
  const texts = await watchFiles(logger, {
    paths: [path],
    read: () => readKeyFile(disk, path, (warning) => logger.warn({}, warning)),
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
      'any process can impersonate a member: remove --accept-plain once all members have the key',
    )
  }
  return keys
}

export interface WatchedTls {
  readonly tls: ServerTls | undefined
  /** The I/O with which this process connects to the client ports of its cluster. */
  readonly io: Io
}

export async function watchTls(io: Io, logger: Logger, flags: SecurityFlags): Promise<WatchedTls> {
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
      'plaintext clients are accepted without a certificate: remove --tls-optional once all clients use TLS',
    )
  }
  return { tls, io: withTls(io, () => own) }
}

/** Logs each cause at most once a minute, so a port scan can't flood the log or hide others. */
function createHandshakeLog({ clock }: Io, logger: Logger): (from: Address, cause: string) => void {
  const causes = new Map<string, { readonly loggedMs: number; skippedCount: number }>()
  return (from, cause) => {
    const nowMs = clock.monotonicMs()
    const last = causes.get(cause)
    if (last && nowMs - last.loggedMs < HANDSHAKE_LOG_PAUSE_MS) return void last.skippedCount++
    causes.set(cause, { loggedMs: nowMs, skippedCount: 0 })
    const more = last?.skippedCount ? ` (and ${last.skippedCount} more since the last report)` : ''
    logger.warn({}, `TLS handshake with ${addressText(from)} failed${more}: ${cause}`)
  }
}

export async function watchUsers({ disk }: Io, logger: Logger, path: string): Promise<Users> {
  const accounts = await watchFiles(logger, {
    paths: [path],
    read: () => readAuthFile(disk, path, (warning) => logger.warn({}, warning)),
    onChange(next): string {
      users.replace(next)
      return `${path} was read again: ${counted(next.length, 'user')}`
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
  // `raftcached up` has already warned on behalf of its child processes.
  const warning = process.send ? null : warningAbout(path, what)
  if (warning !== null) logger.warn({}, warning)
}

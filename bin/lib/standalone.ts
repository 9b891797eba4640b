/** How commands reach a standalone server (`raftcached serve`), which has no load balancer. */
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { isAbsolute, join } from 'node:path'
import { ask } from '../../src/client/balancer-client.ts'
import { exchange } from '../../src/client/exchange.ts'
import { FailedStartError } from '../../src/client/failed-start.ts'
import { LoginError, withLogin } from '../../src/client/login.ts'
import { type Address, type Io, TLS_WANTED } from '../../src/io/io.ts'
import { SERVE_REQUEST_TIMEOUT_MS } from '../../src/options/defaults.ts'
import { REQUEST_MAGIC } from '../../src/protocol/memcached/binary.ts'
import { OPCODE, REPLY_MAGIC } from '../../src/protocol/memcached/binary-replies.ts'
import { errorReplyOf, REFUSES_CLIENTS } from '../../src/protocol/memcached/error-replies.ts'
import { parseStats } from '../../src/protocol/memcached/stat-lines.ts'

/** The second is the error for a Unix socket. */
const NO_LISTENER = ['ECONNREFUSED', 'ENOENT']
const PROBE_MS = 1_000
/** A server that cannot start lets its clients wait before it tells them the cause. */
const PATIENT_MS = SERVE_REQUEST_TIMEOUT_MS + PROBE_MS
/** The client waits a second for a load balancer, and would then blame it for the silence. */
const IDENTIFY_MS = 500

/** The links that enable the units of a dedicated cluster. */
const DEDICATED_UNITS = ['raftcached', 'raftcached-lb', 'raftcached-proxy'].map(
  (name) => `/etc/systemd/system/multi-user.target.wants/${name}.service`,
)

/**
 * Whether commands without an address should use `server`: nothing listens at `balancer`, and a
 * standalone server does at `server`. memcached does not qualify, and is sent no password.
 *
 * A server that requires a login or TLS answers no `stats`. It qualifies unless the machine is known
 * to run something else, so that the command can log in, or report what the server requires.
 * @param hasFallback Whether the caller knows another address to try if `server` is silent.
 */
export async function isOnlyStandalone(
  io: Io,
  balancer: Address,
  server: Address,
  hasFallback = false,
): Promise<boolean> {
  if (!(await isRefused(io, balancer))) return false
  const timeoutMs = hasFallback ? PROBE_MS : PATIENT_MS
  return ask(withLogin(io, null), server, 'stats', 'server', timeoutMs).then(
    (lines) => parseStats(lines).get('load_balancers') === '-',
    (error: Error) =>
      error instanceof FailedStartError ||
      error.message.includes(REFUSES_CLIENTS) ||
      (!hasFallback && !isInDedicatedCluster() && requiresCredentials(io, server, error)),
  )
}

/** Whether the error comes from raftcached, which requires a login or TLS. */
async function requiresCredentials(io: Io, server: Address, { cause }: Error): Promise<boolean> {
  if (!(cause instanceof LoginError)) return false
  if (cause.reply === TLS_WANTED) return true
  // `memcached -Y` sends the same refusal, but speaks no binary protocol.
  return errorReplyOf(cause.reply)?.kind === 'unauthenticated' && speaksBinary(io, server)
}

function speaksBinary(io: Io, server: Address): Promise<boolean> {
  // The line ending makes a server of the text protocol reply too.
  const request = Buffer.concat([
    Buffer.of(REQUEST_MAGIC, OPCODE.noop),
    Buffer.alloc(22),
    Buffer.from('\r\n'),
  ])
  return new Promise((resolve) => {
    const finish = (isBinary = false): undefined => {
      timer.cancel()
      resolve(isBinary)
      stream.destroy()
    }
    const timer = io.timers.after(PROBE_MS, () => finish())
    const onReply = (first: string | null) => finish(first?.charCodeAt(0) === REPLY_MAGIC)
    const options = { request, terminator: /(?<=^.)/s, replyBytesMax: 1, onReply }
    const handler = { onData: () => {}, onEnd: () => finish(), onClose: () => finish() }
    const stream = exchange(io, server, options, handler)
  })
}

export function isInDedicatedCluster(): boolean {
  return DEDICATED_UNITS.some((path) => existsSync(path))
}

/** The statistics by which the program at an address is identified; null if it sends none in time. */
export function statsAt(io: Io, server: Address): Promise<ReadonlyMap<string, string> | null> {
  return ask(io, server, 'stats', 'server', IDENTIFY_MS).then(parseStats, () => null)
}

export function isRefused({ network, timers }: Io, address: Address): Promise<boolean> {
  return new Promise((resolve) => {
    const close = () => stream.destroy()
    const late = timers.after(PROBE_MS, close)
    const stream = network.connect(address, {
      onOpen: close,
      onData: close,
      onEnd: close,
      onClose(error) {
        late.cancel()
        resolve(error !== null && 'code' in error && NO_LISTENER.includes(String(error.code)))
      },
    })
  })
}

/** @param endpoint The port, or the absolute path of the Unix socket. */
export function serverName(endpoint: string): string {
  return `serve-${endpoint.replace(/^\//, '').replace(/[^\w.-]+/g, '-')}`
}

/** Does not depend on the working directory, so that a restart from elsewhere finds the data. */
export function defaultDirectory(name: string): string {
  const { XDG_STATE_HOME: configured = '' } = process.env
  const own = () => (isAbsolute(configured) ? configured : join(homedir(), '.local', 'state'))
  return join(process.getuid?.() === 0 ? '/var/lib' : own(), 'raftcached', name)
}

/** What the long-running commands share: their start, limits, logger, failures and stop. */
import { uptime } from 'node:os'
import { resolve } from 'node:path'
import { explain } from '../../src/admin/explain.ts'
import type { HttpFlags } from '../../src/http/app.ts'
import { EventLog } from '../../src/http/events.ts'
import type { Address } from '../../src/io/io.ts'
import { isWildcardAddress } from '../../src/io/io.ts'
import type { Logger } from '../../src/io/logger.ts'
import type { ServiceCommand } from '../../src/options/row.ts'
import type { FlagsOf } from '../../src/options/table.ts'
import { flagOf } from '../../src/options/table.ts'
import { HistoryError } from '../../src/server/peers/history-checks.ts'
import { SettingError, SupersededError } from '../../src/server/setting-error.ts'
import { explainData } from './data-errors.ts'
import { environmentWarnings } from './environment-warnings.ts'
import { compileSooner, io, openFilesMax } from './io.ts'
import { EXIT_CONFIG, settingsExitStatus } from './launch.ts'
import { warnOfLoopbackName } from './reachability.ts'
import { printError, reportReady } from './service-manager.ts'
import { exit, onStopSignal } from './signals.ts'
import { reportStart } from './start-report.ts'
import { STARTED } from './supervisor.ts'

/** The errors that can pass by themselves while the settings are read. */
const TRANSIENT = ['EAI_AGAIN', 'EAI_FAIL', 'EIO', 'EMFILE', 'ENETUNREACH', 'ENFILE', 'ENOSPC']
/** These pass once the network is up, and otherwise mean a mistyped address. */
const TRANSIENT_AT_BOOT = ['EADDRNOTAVAIL', 'ENOTFOUND']
const BOOT_S = 300

/** Whether the settings have been read, and the service is starting or running. */
let isConfigured = false

/**
 * Runs a long-running command. Windows cannot sync a directory, which durability depends on.
 * @param onFailed Is called once a failure to start has been reported.
 */
export async function runService(
  name: string,
  run: () => Promise<void>,
  onFailed?: (error: unknown, exitStatus: number) => Promise<void> | undefined,
): Promise<void> {
  try {
    if (process.platform !== 'win32') return await run()
    throw new Error('Windows is not supported: use WSL (wsl --install), and run it there')
  } catch (error) {
    printError(`${name}: ${explain(error)}\n`)
    process.exitCode = isBadSetting(error) ? settingsExitStatus() : 1
    await onFailed?.(error, process.exitCode)
  }
}

function isBadSetting(error: unknown): boolean {
  if (error instanceof SettingError) return true
  const { code = '', syscall, cause } = error as NodeJS.ErrnoException
  if (isNoDirectory(error) || isNoDirectory(cause)) return true
  if (code === 'EACCES' && (syscall === 'listen' || syscall === 'bind')) return true
  const { code: causeCode = '' } = (cause ?? {}) as NodeJS.ErrnoException
  const transient = uptime() < BOOT_S ? [...TRANSIENT, ...TRANSIENT_AT_BOOT] : TRANSIENT
  return !isConfigured && !transient.includes(code) && !transient.includes(causeCode)
}

function isNoDirectory(error: unknown): boolean {
  const { code, syscall } = (error ?? {}) as NodeJS.ErrnoException
  return code === 'ENOTDIR' || (code === 'EEXIST' && syscall === 'mkdir')
}

/** File descriptors reserved for everything except clients: logs, peers and backups. */
const OWN_FILES_MAX = 250
/** The fraction of connections reserved for HTTP when file descriptors are scarce. */
const HTTP_PART = 1 / 8

/**
 * The connection limits, lowered to fit the open file limit: a process that can't open its own
 * files would exit, while one that rejects connections keeps running.
 */
export async function connectionsFor(
  command: ServiceCommand,
  log: Logger,
  { maxConnections: wanted, hport }: HttpFlags & { readonly maxConnections: number },
): Promise<{ readonly connectionsMax: number; readonly httpConnectionsMax: number }> {
  const openMax = await openFilesMax()
  if (openMax === null) return { connectionsMax: wanted, httpConnectionsMax: wanted }
  const left = Math.max(2, openMax - OWN_FILES_MAX)
  const httpMin = hport === 0 ? 0 : Math.max(1, Math.floor(left * HTTP_PART))
  const httpConnectionsMax = Math.min(wanted, Math.max(left - wanted, httpMin))
  const connectionsMax = Math.min(wanted, left - httpMin)
  if (connectionsMax < wanted) {
    const needed = OWN_FILES_MAX + Math.ceil(hport === 0 ? wanted : wanted / (1 - HTTP_PART))
    const lower = command === 'node' ? '' : `, or lower ${flagOf(command, 'maxConnections')}`
    log.warn(
      {},
      `a limit of ${wanted} connections needs ${needed} open files, and this process may have ${openMax}: accepting ${connectionsMax} connections; raise its limit (ulimit -n, LimitNOFILE=)${lower}`,
    )
  }
  return { connectionsMax, httpConnectionsMax }
}

/** The address to advertise. A wildcard address would be useless to other machines. */
export function advertised(
  flag: 'cip' | 'sip',
  bound: string,
  configured: string | undefined,
): string {
  if (configured !== undefined) return configured
  if (!isWildcardAddress(bound)) return bound
  throw new SettingError(`--${flag} ${bound} can't be advertised: add --advertise-${flag} <host>`)
}

/** Loads the logger module on demand, so that short commands start faster. */
export async function loadLogger(name: string, isVerbose?: boolean): Promise<Logger> {
  return (await import('./logger.ts')).createLogger(name, isVerbose)
}

/** Rethrows an error, with an explanation if it concerns the data directory. */
export function throwOf(directory: string): (error: unknown) => never {
  return (error) => {
    throw explainData(directory, error)
  }
}

export function failWith(log: Logger, directory: string): (error: Error) => never {
  return (error) => {
    const message = explain(explainData(directory, error))
    log.error({ directory }, `stopping: ${message}`)
    reportStart({ isStarted: false, message })
    process.exit(
      error instanceof HistoryError || error instanceof SupersededError ? EXIT_CONFIG : 1,
    )
  }
}

interface PreparedService {
  readonly directory: string
  readonly logger: EventLog
  readonly client: Address
  /** Already logged; for the status. */
  readonly settingWarnings: readonly string[]
}

/** Opens the log of a member of a cluster with load balancers, and warns of doubtful settings. */
export async function prepareService(
  command: 'addsrv' | 'addlb',
  name: string,
  flags: Pick<FlagsOf<'addsrv'>, 'data' | 'verbose' | 'cip' | 'cport' | 'sip'>,
): Promise<PreparedService> {
  const directory = resolve(flags.data ?? `./data/${name}`)
  const logger = new EventLog(await loadLogger(name, flags.verbose), io.clock)
  const settingWarnings = environmentWarnings(command, directory)
  for (const warning of settingWarnings) logger.warn({}, warning)
  for (const flag of ['sip', 'cip'] as const)
    await warnOfLoopbackName(logger, `--${flag}`, flags[flag])
  return { directory, logger, settingWarnings, client: { host: flags.cip, port: flags.cport } }
}

interface Stoppable {
  stop(): Promise<void>
}

/**
 * Starts a service, and stops it gracefully on a signal or when its parent (`raftcached up`) exits.
 * A signal during startup exits after `abandonStart`, which is safe because startup tolerates crashes.
 */
export async function runUntilStopped<T extends Stoppable>(
  directory: string,
  start: () => Promise<T>,
  abandonStart?: () => Promise<void> | undefined,
): Promise<T> {
  isConfigured = true
  let running: T | null = null
  let isStopping = false
  const end = async () => {
    if (isStopping) return
    isStopping = true
    try {
      await (running ? running.stop() : abandonStart?.())
      exit(0)
    } catch (error) {
      printError(`${explain(explainData(directory, error))}\n`)
      process.exit(1)
    }
  }
  onStopSignal(end)
  if (process.send) {
    process.on('disconnect', end)
    if (!process.connected) process.exit(0)
  }
  try {
    running = await start()
    if (!isStopping) reportReady()
    compileSooner()
    // If sending fails the parent process is gone; then `disconnect` stops the service.
    if (process.connected) process.send?.(STARTED, undefined, undefined, () => {})
    return running
  } catch (error) {
    isStopping = true
    // otherwise the channel would keep this process alive
    if (process.connected) process.disconnect?.()
    throw explainData(directory, error)
  }
}
